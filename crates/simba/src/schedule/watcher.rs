//! A schedule's background watcher: it compares the pattern and the definition with the leader's, looks for
//! commands, and follows the record on a standby.
//!
//! It runs on the engine's runtime, because a schedule that blocks has none, and its thread may be busy for
//! hours. No run depends on it.
//!
//! It makes a round in each renew interval until nothing is left to do. Then the [poller](super::poller)
//! takes over.

use std::{future::poll_fn, sync::Arc, task::Poll, time::Duration};

use futures_util::{FutureExt, future::Either};
use simba_backend::{FencingToken, Held, LeaseName, PlannedInstant, RecordVersion};
use simba_core::schedule::{Calendar, RunOutcome};
use simba_parse::When;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    plan::{Context, Plan},
    poller::{Changed, Poller, rounds_per_poll},
    record::{JOB, JobRecord, WAKE},
    stored::{definition, patterns},
};
use crate::{
    driver::Event,
    election::{Contender, Leadership},
    lock::{LockError, LockTerm},
    schedule::job_status::between,
};

/// How often this node asks for the pattern of one leader. One that may not write records has no plan.
const MAX_COMPARISONS: u32 = 10;

/// A standby reads the record this long after a scheduled time. By then a healthy leader has started it.
const START_TIME: Duration = Duration::from_millis(500);
/// A standby sleeps at most this long without reading the wall clock, which may have been set. No run waits
/// for a standby, so once a minute is enough.
const WALL_CLOCK_CHECK: Duration = Duration::from_secs(60);

pub(super) struct Watcher {
    context: Arc<Context>,
    contender: Arc<Contender>,
    pattern: String,
    /// The lease of the pattern, if the schedule's name leaves room for one.
    lease: Option<LeaseName>,
    definition_hash: Option<String>,
    /// The nodes of a set load each edit at different times, so their expressions often differ for a while.
    is_in_set: bool,
    ending: CancellationToken,
    /// The leader's token and pattern when this standby last read the record.
    last_read: Option<(FencingToken, Option<String>)>,
    /// The version of that record, unless it has another definition.
    agreed_version: Option<RecordVersion>,
    /// The last wake-up after which this leader has read the record.
    woken_at: RecordVersion,
    /// The last term of this node.
    own_term: Option<FencingToken>,
    /// The leader that this node stands by for.
    leader: Option<Leader>,
    /// Held while this node stands by with another pattern than the leader's.
    sign: Option<LockTerm>,
    /// The same for another definition.
    definition_sign: Option<LockTerm>,
}

#[derive(Clone, Copy)]
struct Leader {
    token: FencingToken,
    pattern: LeaderPattern,
}

/// How the leader's pattern compares with the one of this node.
#[derive(Clone, Copy)]
enum LeaderPattern {
    /// The leader has not recorded one yet.
    Unknown {
        comparisons: u32,
    },
    Same,
    Other,
}

/// A schedule has nothing to do until one of these values changes in the store.
#[derive(Default)]
struct Idle {
    wake: Option<RecordVersion>,
    job: Option<RecordVersion>,
}

impl Idle {
    /// Asks the poller to watch these versions.
    fn watch(self, poller: Poller<'_>, name: &LeaseName) -> [Option<Changed>; 2] {
        [(WAKE, self.wake), (JOB, self.job)].map(|(kind, version)| Some(poller.changed(kind, name, version?)))
    }
}

fn any_changed(mut watched: [Option<Changed>; 2]) -> impl Future<Output = ()> {
    poll_fn(move |context| {
        let has_changed = watched.iter_mut().flatten().any(|changed| changed.poll_unpin(context).is_ready());
        if has_changed { Poll::Ready(()) } else { Poll::Pending }
    })
}

impl Watcher {
    /// Starts the watcher of a schedule, and reports a pattern that may surprise.
    pub(super) fn start(context: &Arc<Context>, contender: &Arc<Contender>, plan: &Plan) {
        if let Some(what) = plan.when.caution() {
            let event = Event::PatternCaution { name: contender.name.clone(), what: what.into() };
            contender.shared.events.publish(event);
        }

        let pattern = plan.when.to_string();
        let watcher = Self {
            context: Arc::clone(context),
            contender: Arc::clone(contender),
            lease: patterns::lease(&contender.name, &pattern),
            pattern,
            definition_hash: plan.extras.definition_hash.clone(),
            is_in_set: plan.extras.set_stop.is_some(),
            ending: plan.ending.clone(),
            last_read: None,
            agreed_version: None,
            woken_at: RecordVersion::NONE,
            own_term: None,
            leader: None,
            sign: None,
            definition_sign: None,
        };
        contender.shared.spawn(Box::new(watcher).run(plan.when.clone(), plan.replaced.clone()));
    }

    /// Runs until the schedule is over, or has another definition. Without the box, the future would have
    /// two copies of the watcher.
    async fn run(mut self: Box<Self>, when: When, replaced: CancellationToken) {
        let contender = Arc::clone(&self.contender);
        let record = self.context.record.clone();

        tokio::select! {
            biased;
            () = contender.over.cancelled() => {}
            () = replaced.cancelled() => {}
            // The election is not over while its work blocks, and the loops would spin without timers.
            () = contender.shared.engine_gone() => {}
            () = self.watch_schedule(&contender) => {}
            () = follow_record(&contender, &when, &record) => {}
        }
    }

    async fn watch_schedule(&mut self, contender: &Contender) {
        let shared = &contender.shared;
        let mut holder = contender.holder();
        let mut was_idle = false;

        for round in 0_usize.. {
            let changed = contender.changed();
            let token = holder.borrow().token;
            let is_poll_due = was_idle || round.is_multiple_of(self.rounds_per_poll());

            // Boxed, so that an idle schedule takes little memory.
            let idle = Box::pin(self.round(&holder, is_poll_due)).await;

            let watched =
                idle.zip(Poller::of(shared)).map(|(idle, poller)| idle.watch(poller, &contender.name));
            was_idle = watched.is_some();
            let next_round = match watched {
                Some(watched) => Either::Left(any_changed(watched)),
                None => Either::Right(shared.sleep_on_clock(shared.timing.renew())),
            };

            let follows_holder = was_idle || self.definition_hash.is_some();
            tokio::select! {
                biased;
                () = changed => {}
                _ = holder.wait_for(|now| now.token != token), if follows_holder => {}
                () = next_round => {}
            }
        }
    }

    /// A failed call is repeated in the next round. An outage is reported by the session.
    async fn round(&mut self, holder: &watch::Receiver<Held>, is_poll_due: bool) -> Option<Idle> {
        let leadership = self.contender.leadership();
        let held = holder.borrow().clone();

        match leadership.term() {
            Some(term) => self.round_as_leader(term.token(), is_poll_due).await,
            None => self.round_as_standby(&held, &leadership, is_poll_due).await,
        }
    }

    /// Returns `None` if something is left for the next round.
    async fn round_as_leader(&mut self, term: FencingToken, is_poll_due: bool) -> Option<Idle> {
        self.own_term = Some(term);
        self.context.metrics.lead(term);
        self.leads().await.ok()?;

        // The former leader may still record how its last run really ended.
        let record = &self.context.record;
        let last_outcome = || record.job()?.log.0.first().map(|entry| entry.outcome);
        let awaits_former_leader = || last_outcome() == Some(RunOutcome::Interrupted);

        let wake = self.contender.shared.record(WAKE, record.name()).await.ok()?;
        let wake = RecordVersion::of(wake.as_ref());
        let is_recorded = record.job().is_some_and(|job| job.token == term);
        if wake != self.woken_at || (is_poll_due && is_recorded && awaits_former_leader()) {
            record.read().await.ok()?;
            self.woken_at = wake;
        }

        let may_change =
            awaits_former_leader() || (!is_recorded && record.job().is_some_and(|job| job.run.is_some()));
        Some(Idle { wake: Some(wake), job: may_change.then(|| record.found().1) })
    }

    /// Returns `None` if something is left for the next round.
    async fn round_as_standby(
        &mut self,
        holder: &Held,
        leadership: &Leadership,
        is_poll_due: bool,
    ) -> Option<Idle> {
        let read = self.read_record(holder, is_poll_due).await;
        drop(self.compare_patterns(holder, leadership, read == Ok(true)).await);
        let store = self.context.client.inspect_unchecked();
        let rounds = self.rounds_per_poll();
        Box::pin(self.context.metrics.refresh_as_standby(&store, &self.contender.name, holder.token, rounds))
            .await;

        let is_compared = match self.leader.filter(|leader| Some(leader.token) == holder.token)?.pattern {
            LeaderPattern::Unknown { comparisons } => comparisons >= MAX_COMPARISONS,
            LeaderPattern::Same => true,
            LeaderPattern::Other => false,
        };
        if read.is_err() || !is_compared || self.context.metrics.has_led_last() {
            return None;
        }

        let job = self.definition_hash.is_some().then_some(self.agreed_version?);
        Some(Idle { wake: None, job })
    }

    /// Records that this standby has the job, and shows whether its definition differs from the leader's.
    /// Returns whether a read was due.
    async fn read_record(&mut self, holder: &Held, is_poll_due: bool) -> Result<bool, LockError> {
        let Some(leader) = holder.token else { return Ok(false) };
        if let Some((known_leader, _)) = &self.last_read {
            let may_have_changed = is_poll_due || *known_leader != leader || self.definition_sign.is_some();
            if self.definition_hash.is_none() || !may_have_changed {
                return Ok(false);
            }
        }

        let record = &self.context.record;
        let found = record.read().await?;
        if !self.ending.is_cancelled() {
            record.switch_on();
        }

        // A leader can replace its pattern within a term.
        let plan = found.job().filter(|job| job.token >= leader).map(|job| &job.plan);
        let pattern = plan.map(|plan| plan.when.to_string());
        if matches!(&self.last_read, Some((_, known @ Some(_))) if *known != pattern) {
            self.leader = None;
        }
        self.last_read = Some((leader, pattern));

        let theirs = plan.and_then(|plan| plan.options.definition.clone());
        let differs = theirs.as_ref().zip(self.definition_hash.as_ref()).is_some_and(|(a, b)| a != b);
        self.agreed_version = (!differs).then(|| record.found().1);
        self.definition_sign.take_if(|sign| !differs || !sign.is_valid());
        if differs && self.definition_sign.is_none() {
            self.definition_sign =
                Box::pin(definition::show(&self.context.client, &self.contender.name)).await?;
        }
        Ok(true)
    }

    /// Takes back what this node has shown as a standby.
    async fn leads(&mut self) -> Result<(), LockError> {
        self.leader = None;
        self.definition_sign = None;
        if let Some(sign) = self.sign.take() {
            sign.release().await?;
        }

        Ok(())
    }

    /// Returns the pattern in the leader's plan. `is_read` says that this round has read the record already.
    async fn pattern_of(&self, leader: FencingToken, is_read: bool) -> Option<String> {
        let record = &self.context.record;
        let found = if is_read { record.found().0 } else { record.read().await.ok()? };
        Some(found.job().filter(|job| job.token == leader)?.plan.when.to_string())
    }

    fn rounds_per_poll(&self) -> usize {
        rounds_per_poll(JobRecord::count(&self.contender.shared))
    }

    async fn compare_patterns(
        &mut self,
        holder: &Held,
        leadership: &Leadership,
        is_read: bool,
    ) -> Result<(), LockError> {
        let Leadership::Candidate = leadership else { return Ok(()) };
        let Some(token) = holder.token else { return Ok(()) };
        let Some(lease) = &self.lease else { return Ok(()) };

        // Nobody has refused this node the lease since its own term.
        if self.own_term.is_some_and(|own| token <= own) {
            return Ok(());
        }

        let comparisons = match self.leader {
            Some(Leader { token: known, pattern }) if known == token => match pattern {
                LeaderPattern::Unknown { comparisons } => comparisons,
                LeaderPattern::Same => return Ok(()),
                // The leader adopts this pattern in its term. With a definition, `read_record` sees that.
                LeaderPattern::Other
                    if self.definition_hash.is_none()
                        && Box::pin(self.pattern_of(token, is_read)).await.as_ref()
                            == Some(&self.pattern) =>
                {
                    self.leader = Some(Leader { token, pattern: LeaderPattern::Same });
                    self.sign = None;
                    return Ok(());
                }
                LeaderPattern::Other => {
                    // Another node with this pattern may have shown it until now.
                    if self.sign.as_ref().is_none_or(|sign| !sign.is_valid()) {
                        self.sign = None;
                        self.sign = Box::pin(patterns::show(&self.context.client, lease)).await?;
                    }
                    return Ok(());
                }
            },
            // A new leader may have this pattern.
            Some(_) | None => {
                self.sign = None;
                0
            }
        };
        if comparisons >= MAX_COMPARISONS {
            return Ok(());
        }

        self.leader =
            Some(Leader { token, pattern: LeaderPattern::Unknown { comparisons: comparisons + 1 } });
        match Box::pin(self.pattern_of(token, is_read)).await {
            None => {}
            Some(theirs) if theirs == self.pattern => {
                self.leader = Some(Leader { token, pattern: LeaderPattern::Same })
            }
            Some(theirs) => {
                self.leader = Some(Leader { token, pattern: LeaderPattern::Other });
                if !self.is_in_set {
                    self.context.client.shared().events.publish(Event::PatternsDiffer {
                        name: self.contender.name.clone(),
                        leader: holder.holder.clone(),
                        theirs: theirs.into(),
                        ours: self.pattern.as_str().into(),
                    });
                }
                self.sign = Box::pin(patterns::show(&self.context.client, lease)).await?;
            }
        }
        Ok(())
    }
}

/// Reads the record after each scheduled time while another node leads. If the store loses that start, this
/// node may be the next leader, and must not repeat the run.
async fn follow_record(contender: &Contender, when: &When, record: &JobRecord) {
    let shared = &contender.shared;
    let started_until = || record.job().map(|job| if job.open.is_empty() { job.cursor } else { job.floor });
    let is_behind = || when.last_until(shared.clock.wall()) > started_until();

    loop {
        shared.sleep_on_clock(START_TIME).await;
        // Before the read, so that a time that passes during it is not waited for.
        let next = when.next_after(shared.clock.wall()).unwrap_or(PlannedInstant::MAX);
        if !contender.leadership().is_leader() && is_behind() {
            // A failed call is repeated. An outage is reported by the session.
            let is_read = Box::pin(record.read()).await.is_ok();

            // The run may wait for its turn or its random delay.
            if let Some(poller) = Poller::of(shared).filter(|_| is_read && is_behind()) {
                tokio::select! {
                    biased;
                    _ = poller.changed(JOB, &contender.name, record.found().1) => continue,
                    () = shared.sleep_on_clock(between(shared.clock.wall(), next)) => continue,
                }
            }
        }

        let longest = if is_behind() { shared.timing.renew() } else { WALL_CLOCK_CHECK };
        shared.sleep_on_clock(between(shared.clock.wall(), next).min(longest)).await;
    }
}
