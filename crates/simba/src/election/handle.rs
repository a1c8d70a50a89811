//! Handles to a started election.

use futures_core::Stream;
use simba_backend::LeaseName;
use std::{
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::mpsc;

use super::{
    contender::{Contender, Leadership, TermEvent},
    leader::{LastReply, Leader},
    term::Term,
};
use crate::{
    client::Simba,
    error::Error,
    placement,
    wait::{Completion, lock},
};

/// A started election. Clones are handles to the same election. A handle keeps the client open.
#[derive(Clone)]
#[must_use = "dropping the handle stops an election that has no work or listener, and leaves any other running; call `detach` to keep it running"]
pub struct Election(Arc<StartedElection>);

struct StartedElection {
    contender: Arc<Contender>,
    client: Simba,
    stop_on_drop: AtomicBool,
    last_reply: LastReply,
}

impl Drop for StartedElection {
    fn drop(&mut self) {
        if self.stop_on_drop.load(Ordering::Relaxed) {
            self.contender.stop();
        }
    }
}

impl Election {
    pub(super) fn new(contender: Arc<Contender>, client: Simba, stop_on_drop: bool) -> Self {
        let stop_on_drop = AtomicBool::new(stop_on_drop);
        Self(Arc::new(StartedElection { contender, client, stop_on_drop, last_reply: LastReply::default() }))
    }

    /// Returns the name of the lease.
    #[must_use]
    pub fn name(&self) -> &LeaseName {
        &self.0.contender.name
    }

    /// Returns the client.
    #[must_use]
    pub fn client(&self) -> &Simba {
        &self.0.client
    }

    /// Returns `true` if this node leads and its term is valid now. It does not contact the store.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leadership().is_leader()
    }

    /// Whether this node leads, as the client knows it now.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.0.contender.leadership()
    }

    /// Returns the current leader: this client or another one. `None` if nobody leads at the moment.
    ///
    /// While this client leads, the reply needs no call to the store. On a standby it is cached for up to a
    /// second, so that many callers share one lookup a second. Use it for redirects or status pages. Only
    /// [`Term::is_valid`] says whether *this* node may act.
    ///
    /// ```
    /// use simba::testing::Cluster;
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
    /// let cluster = Cluster::new();
    /// let (a, b) = (cluster.node("a").build()?, cluster.node("b").build()?);
    /// let billing = a.election("billing")?.start()?;
    /// let token = billing.elected().await.expect("the election goes on").token();
    ///
    /// // On the other node:
    /// let standby = b.election("billing")?.start()?;
    /// let leader = standby.leader().await?.expect("a leads");
    /// assert_eq!((leader.owner.node.as_str(), leader.token), ("a", token));
    /// assert!(!leader.is_this_client);
    /// # b.close().await;
    /// # a.close().await;
    /// # Ok::<(), simba::Error>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::Store`] if the store does not reply, or if it failed up to a second ago. [`Error::Closed`],
    /// [`Error::Forked`].
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        self.0.last_reply.leader(&self.0.client, &self.0.contender).await
    }

    /// Waits until this node leads, and returns its term: at once if it leads already, and `None` when the
    /// election is over.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// if let Some(term) = election.elected().await {
    ///     assert!(term.is_valid());
    /// }
    /// # simba.close().await;
    /// # Ok::<(), simba::Error>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    /// You may drop the future at any time. This changes nothing about the election.
    pub async fn elected(&self) -> Option<Term> {
        let contender = &self.0.contender;
        loop {
            // Made before the look, so that no change is missed.
            let changed = contender.changed();
            match contender.leadership() {
                Leadership::Leader(term) if term.is_valid() => return Some(term),
                Leadership::Over => return None,
                Leadership::Leader(_) | Leadership::Candidate => changed.await,
            }
        }
    }

    pub(crate) fn contender(&self) -> &Arc<Contender> {
        &self.0.contender
    }

    /// Returns a watch for changes of the leadership.
    pub fn watch(&self) -> LeadershipWatch {
        LeadershipWatch { election: self.clone(), seen: 0 }
    }

    /// Returns the terms from now on as a stream, beginning with the current term if there is one.
    pub fn terms(&self) -> Terms {
        Terms { events: self.0.contender.subscribe(), election: self.clone() }
    }

    /// Stops the election: revokes its term, waits for its work (until the current deadline at most),
    /// releases the lease, and calls the listener.
    ///
    /// A schedule first gives its run the client's [grace period](Simba::set_grace). Without one, it waits
    /// only for a run that is being claimed.
    ///
    /// The stop starts with the call, whether or not you await the result. The result resolves after the last
    /// callback. Then you can use the name again. You may call `stop` again, even after the end.
    pub fn stop(&self) -> Completion {
        self.0.contender.stop();
        self.ended()
    }

    /// Like [`stop`](Self::stop), but waits for no run before it revokes the term.
    #[doc(hidden)]
    pub fn stop_now(&self) -> Completion {
        self.0.contender.stop_now();
        self.ended()
    }

    /// Gives up the term in the same order as [`stop`](Self::stop), and competes again only when `cooldown`
    /// has passed, counted from now. Without a term it only suspends competing.
    ///
    /// It interrupts a schedule's run without a grace period, so use [`stop`](Self::stop) for a deploy.
    pub fn step_down(&self, cooldown: Duration) -> Completion {
        self.0.contender.step_down_gracefully(cooldown)
    }

    /// Cancels the cooldown of a [`step_down`](Self::step_down). The election competes again at once, or as
    /// soon as the lease that it gives up is released. Without a cooldown nothing changes.
    pub fn resume(&self) {
        self.0.contender.resume();
    }

    /// Says whether this node can do the work, which it can by default. While it cannot, no leader hands over
    /// to it for its [priority](crate::ElectionBuilder::priority). It still competes for a free lease, and
    /// keeps a term that it has. For a schedule, use [`check`](crate::schedule::Schedule::check).
    pub fn set_eligible(&self, is_eligible: bool) {
        if self.0.client.shared().check().is_ok() {
            placement::set_eligible(&self.0.contender, is_eligible);
        }
    }

    /// Resolves when the election has finished: after a stop, when its work is done, or when the client
    /// closes. Its last callback has run by then.
    pub fn ended(&self) -> Completion {
        Completion::new(self.0.contender.over.clone(), self.0.contender.shared.id)
    }

    /// Drops this handle, and lets the election run until it is stopped or the client closes.
    ///
    /// An election with work or a listener keeps the client open. Any other stops when the client's last
    /// handle is dropped.
    pub fn detach(self) {
        self.0.stop_on_drop.store(false, Ordering::Relaxed);
    }

    /// Stops the election when its last handle is dropped. Without this, an election with work or a listener
    /// continues.
    pub fn abort_on_drop(self) -> Self {
        self.0.stop_on_drop.store(true, Ordering::Relaxed);
        self
    }
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.contender.fmt(f)
    }
}

/// Waits for changes of an election's [`Leadership`]. It is also a handle: the election does not stop while
/// the watch lives.
#[derive(Debug)]
pub struct LeadershipWatch {
    election: Election,
    /// The version that was returned last.
    seen: u64,
}

impl LeadershipWatch {
    /// Returns the current leadership.
    #[must_use]
    pub fn current(&self) -> Leadership {
        self.election.leadership()
    }

    /// Returns the election.
    pub const fn election(&self) -> &Election {
        &self.election
    }

    /// Waits until the leadership differs from the last call, and returns it. After [`Leadership::Over`] it
    /// returns `None`. Rapid changes may be coalesced.
    ///
    /// # Cancel safety
    /// You may drop the future at any time without losing a change.
    pub async fn changed(&mut self) -> Option<Leadership> {
        let contender = &self.election.0.contender;
        loop {
            // Made before the look, so that no change is missed.
            let changed = contender.changed.notified();
            {
                let state = lock(&contender.state);
                if state.version > self.seen {
                    self.seen = state.version;
                    return Some(state.leadership.clone());
                }
                if matches!(state.leadership, Leadership::Over) {
                    return None;
                }
            }
            changed.await;
        }
    }
}

/// The terms of an election as a stream: [`TermEvent::Elected`] and [`TermEvent::Revoked`] in strict
/// alternation. The stream ends with the election. It is also a handle: dropping the last one stops an
/// election that has no work.
#[derive(Debug)]
pub struct Terms {
    // Closed before the handle goes, which may stop the election.
    events: mpsc::UnboundedReceiver<TermEvent>,
    election: Election,
}

impl Terms {
    /// Returns the next event, or `None` when the election is over.
    ///
    /// # Cancel safety
    /// You may drop the future at any time without losing an event.
    pub async fn next(&mut self) -> Option<TermEvent> {
        self.events.recv().await
    }

    /// Returns the election.
    pub const fn election(&self) -> &Election {
        &self.election
    }
}

impl Stream for Terms {
    type Item = TermEvent;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<TermEvent>> {
        self.events.poll_recv(cx)
    }
}
