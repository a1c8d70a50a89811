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
    contender::Contender,
    leader::{LastReply, Leader},
    leadership::{Leadership, TermEvent},
    scope::end_of_grace,
    term::Term,
};
use crate::{
    client::Simba,
    error::Error,
    placement,
    runtime::wait::{Completion, lock},
};

/// A handle to a running election or schedule. Use it to ask who leads, to step down, or to stop.
///
/// You get one when you start an [`ElectionBuilder`](crate::ElectionBuilder) or a
/// [`Schedule`](crate::schedule::Schedule). Clones are handles to the same election, and each handle keeps
/// the client open.
///
/// # Examples
/// ```
/// use simba::Simba;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let simba = Simba::connect("memory:").await?;
/// let election = simba.election("report")?.run_fn(async |term| {
///     term.revoked().await; // do the leader's work here
/// })?;
///
/// election.elected().await;
/// assert!(election.is_leader());
///
/// election.stop().await;
/// assert!(!election.is_leader());
/// # Ok(())
/// # }
/// ```
///
/// # Dropping the handle
/// An election with work or a listener continues when you drop its last handle, and so does a schedule. An
/// election from [`start`](crate::ElectionBuilder::start) stops, because nothing would receive its terms.
/// [`detach`](Self::detach) and [`abort_on_drop`](Self::abort_on_drop) choose explicitly.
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

    /// Returns `true` if this node leads and its term is valid now. It does not contact the store.
    ///
    /// The answer is accurate even right after a process pause, but it can change at any moment. Use it for a
    /// status page, for example. To write as the leader, get the [`Term`] from [`elected`](Self::elected) or
    /// [`leadership`](Self::leadership), decide about each step with [`Term::ensure_valid`], and pass its
    /// token with the write.
    ///
    /// # Examples
    /// ```
    /// use simba::testing::Cluster;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = Cluster::paused(); // in a #[tokio::test(start_paused = true)]
    /// let first = cluster.node("a").build()?.election("report")?.start()?;
    /// first.elected().await;
    /// let second = cluster.node("b").build()?.election("report")?.start()?;
    ///
    /// assert!(first.is_leader());
    /// assert!(!second.is_leader());
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leadership().is_leader()
    }

    /// Waits until this node leads, and returns its term. It returns immediately if the node leads already,
    /// and returns `None` when the election has stopped.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// let term = election.elected().await.unwrap();
    /// assert!(term.is_valid());
    ///
    /// election.stop().await;
    /// assert!(election.elected().await.is_none());
    /// # Ok(())
    /// # }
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

    /// Returns the current leader, on this node or another one, or `None` if nobody leads at the moment.
    /// It does not wait for a leader, so it can return `None` just after the first node has started.
    ///
    /// While this client leads, the reply needs no call to the store. On a standby it is cached for up to a
    /// second, so that many callers share one lookup a second. Use it for redirects or status pages. Only
    /// [`Term::is_valid`] says whether *this* node may act.
    ///
    /// # Examples
    /// ```
    /// use simba::testing::Cluster;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = Cluster::paused(); // in a #[tokio::test(start_paused = true)]
    /// let on_a = cluster.node("a").build()?.election("billing")?.start()?;
    /// on_a.elected().await;
    ///
    /// let on_b = cluster.node("b").build()?.election("billing")?.start()?;
    /// let leader = on_b.leader().await?.unwrap();
    /// assert_eq!(leader.owner.node.as_str(), "a");
    /// assert!(!leader.is_this_client);
    /// # Ok(())
    /// # }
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

    /// Stops the election: revokes its term, waits for its work (until the current deadline at most),
    /// releases the lease, and calls the listener.
    ///
    /// A schedule first gives its run the [grace period](Simba::set_grace), if you have set one. Otherwise
    /// it waits only for a run that is starting.
    ///
    /// The stop starts with the call, whether or not you await the result. The result resolves after the last
    /// callback. Then you can use the name again. You may call `stop` again, even after the end.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// let term = election.elected().await.unwrap();
    ///
    /// election.stop().await;
    /// assert_eq!(term.end_reason(), Some(simba::RevokeReason::Stopped));
    /// # Ok(())
    /// # }
    /// ```
    pub fn stop(&self) -> Completion {
        self.0.contender.stop();
        self.0.contender.stopped()
    }

    /// Gives up the term in the same order as [`stop`](Self::stop), and competes again only when `cooldown`
    /// has passed, counted from now. Without a term it only suspends competing.
    ///
    /// It interrupts a schedule's run without a grace period, so use [`Simba::close`] for a deploy.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let election = simba.election("report")?.start()?;
    /// let first = election.elected().await.unwrap();
    ///
    /// election.step_down(Duration::from_secs(30)).await;
    /// assert!(!election.is_leader());
    ///
    /// // No other node has taken over, so this one leads again after the cooldown.
    /// let second = election.elected().await.unwrap();
    /// assert!(second.token() > first.token());
    /// # Ok(())
    /// # }
    /// ```
    pub fn step_down(&self, cooldown: Duration) -> Completion {
        self.0.contender.step_down_gracefully(cooldown)
    }

    /// Cancels the cooldown of a [`step_down`](Self::step_down). The election competes again at once, or as
    /// soon as the lease that it gives up is released. Without a cooldown nothing changes.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// election.step_down(Duration::from_secs(3_600)).await;
    ///
    /// election.resume();
    /// assert!(election.elected().await.is_some());
    /// # Ok(())
    /// # }
    /// ```
    pub fn resume(&self) {
        self.0.contender.resume();
    }

    /// Returns whether this node is a candidate, leads or has stopped, without waiting. A leader's state has
    /// its term.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// election.elected().await;
    ///
    /// let token = election.leadership().term().map(|term| term.token().get());
    /// assert_eq!(token, Some(1));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.0.contender.leadership()
    }

    /// Returns a watch for changes of the leadership.
    ///
    /// A watch may skip a short term. To see every term, use [`terms`](Self::terms).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let mut watch = simba.election("report")?.start()?.watch();
    ///
    /// while let Some(leadership) = watch.changed().await {
    ///     if leadership.is_leader() {
    ///         break;
    ///     }
    /// }
    /// assert!(watch.current().is_leader());
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self) -> LeadershipWatch {
        LeadershipWatch { election: self.clone(), seen: 0 }
    }

    /// Returns the terms from now on as a stream, beginning with the current term if there is one.
    ///
    /// The stream does not skip any term, and it ends with the election.
    ///
    /// # Examples
    /// ```
    /// use simba::leading::TermEvent;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// let mut terms = election.terms();
    /// assert!(matches!(terms.next().await, Some(TermEvent::Elected(_))));
    ///
    /// election.stop().await;
    /// assert!(matches!(terms.next().await, Some(TermEvent::Revoked { .. })));
    /// assert!(terms.next().await.is_none());
    /// # Ok(())
    /// # }
    /// ```
    pub fn terms(&self) -> Terms {
        Terms { events: self.0.contender.subscribe(), election: self.clone() }
    }

    /// Resolves when the election has finished: after a stop, when its work is done, or when the client
    /// closes. Its last callback has run by then.
    ///
    /// In work of the same client it resolves as soon as that stop or close is [requested](Completion).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("import")?.run_fn(async |_term| println!("imported"))?;
    ///
    /// election.ended().await; // work that returns stops its election
    /// assert!(!election.is_leader());
    /// # Ok(())
    /// # }
    /// ```
    pub fn ended(&self) -> Completion {
        let contender = &self.0.contender;
        let (requested, over) = (contender.stop_requested.clone(), contender.over.clone());
        Completion::on_request(requested, over, contender.shared.id, end_of_grace)
    }

    /// Drops this handle, and lets the election run until it is stopped or the client closes.
    ///
    /// An election with work or a listener keeps the client open. Any other stops when the client's last
    /// handle is dropped.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.start()?;
    /// let term = election.elected().await.unwrap();
    ///
    /// election.detach();
    /// assert!(term.is_valid());
    /// # Ok(())
    /// # }
    /// ```
    pub fn detach(self) {
        self.0.stop_on_drop.store(false, Ordering::Relaxed);
    }

    /// Stops the election when its last handle is dropped. Without this, an election with work or a listener
    /// continues.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let election = simba.election("report")?.run_fn(async |term| {
    ///     term.revoked().await;
    /// })?;
    /// let term = election.elected().await.unwrap();
    ///
    /// drop(election.abort_on_drop());
    /// assert_eq!(term.revoked().await, simba::RevokeReason::Stopped);
    /// # Ok(())
    /// # }
    /// ```
    pub fn abort_on_drop(self) -> Self {
        self.0.stop_on_drop.store(true, Ordering::Relaxed);
        self
    }

    /// Says whether this node can do the work, which it can by default. While it cannot, no leader hands over
    /// to it for its [priority](crate::ElectionBuilder::priority). It still competes for a free lease, and
    /// keeps a term that it has. For a schedule, use [`check`](crate::schedule::Schedule::check).
    pub fn set_eligible(&self, is_eligible: bool) {
        if self.0.client.shared().check().is_ok() {
            placement::set_eligible(&self.0.contender, is_eligible);
        }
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

    pub(crate) fn contender(&self) -> &Arc<Contender> {
        &self.0.contender
    }

    /// Like [`stop`](Self::stop), but waits for no run before it revokes the term.
    #[doc(hidden)]
    pub fn stop_now(&self) -> Completion {
        self.0.contender.stop_now();
        self.0.contender.stopped()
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
