//! What accompanies a schedule beside its runs: it announces the pattern, compares it with the leader's,
//! looks for requests, and follows the ledger on a standby.
//!
//! It runs on the engine's runtime, because a schedule that blocks has none, and its thread may be busy for
//! hours. No run depends on it.

use std::{sync::Arc, time::Duration};

use simba_backend::{FencingToken, Held, LeaseName, PlannedInstant};
use simba_core::schedule::Calendar;
use simba_schedule::When;

use super::{
    journal::{Change, Journal},
    patterns::{self, Compared},
    report::Report,
    request::Requests,
    runner::Plan,
};
use crate::{
    client::Simba,
    driver::Event,
    election::{Contender, Leadership},
    job_status::between,
    lock::{LockError, LockTerm},
    wait::lock,
};

/// How often this node asks for the pattern of one leader. An older version announces none.
const MOST: u32 = 10;

/// Only the metrics need the leader to poll the pause. A client polls about this many in a renew interval.
const PAUSE_POLLS: usize = 20;
/// It polls each at least once in this many renew intervals.
const RAREST_POLL: usize = 12;

/// A standby reads the ledger this long after a scheduled time.
const CLAIM_TIME: Duration = Duration::from_millis(500);
/// It waits at most this long without reading the wall clock.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

pub(super) struct Companion {
    client: Simba,
    contender: Arc<Contender>,
    pattern: String,
    started_at: PlannedInstant,
    /// The lease of the pattern, if the schedule's name leaves room for one.
    lease: Option<LeaseName>,
    requests: Arc<Requests>,
    journal: Arc<Journal>,
    report: Arc<Report>,
    /// The own term whose pattern is announced.
    announced: Option<FencingToken>,
    /// The leader that this node stands by for.
    leader: Option<Leader>,
    /// Held while this node stands by with another pattern than the leader's.
    sign: Option<LockTerm>,
}

#[derive(Clone, Copy)]
struct Leader {
    token: FencingToken,
    pattern: LeaderPattern,
}

/// How the leader's pattern compares with the one of this node.
#[derive(Clone, Copy)]
enum LeaderPattern {
    /// The leader has not announced one yet.
    Unknown {
        looks: u32,
    },
    Same,
    Other,
}

impl Companion {
    /// Starts the companion of a schedule, and reports a pattern that may surprise.
    pub(super) fn start(client: &Simba, contender: &Arc<Contender>, plan: &Plan) {
        if let Some(what) = plan.when.caution() {
            let event = Event::PatternCaution { name: contender.name.clone(), what: what.into() };
            client.shared().events.publish(event);
        }
        let (pattern, report) = (plan.when.to_string(), Report::new(&plan.when, &plan.journal));
        plan.runs.counters.status.get_or_init(|| Arc::<Report>::downgrade(&report));
        let companion = Self {
            client: client.clone(),
            contender: Arc::clone(contender),
            lease: patterns::lease(&contender.name, &pattern),
            pattern,
            started_at: plan.started_at,
            requests: Arc::clone(&plan.requests),
            journal: Arc::clone(&plan.journal),
            report,
            announced: None,
            leader: None,
            sign: None,
        };
        client.shared().spawn(companion.run(plan.when.clone()));
    }

    /// Runs until the schedule is over.
    async fn run(mut self, when: When) {
        let contender = Arc::clone(&self.contender);
        let holder = contender.holder();
        let over = contender.over.clone();
        let journal = Arc::clone(&self.journal);
        let accompany = async {
            for round in 0_usize.. {
                let changed = contender.changed();
                let (leadership, held) = (contender.leadership(), holder.borrow().clone());
                // A failed call is repeated at the next look. An outage is reported by the session.
                drop(match leadership.term() {
                    Some(term) => self.leads(term.token()).await,
                    None => self.stands_by(&held, &leadership).await,
                });
                let token = leadership.term().map(|term| term.token());
                let rounds = lock(&contender.shared.schedules).len().div_ceil(PAUSE_POLLS).min(RAREST_POLL);
                self.report
                    .refresh(
                        &self.client.inspect_unchecked(),
                        &contender.name,
                        token,
                        round.is_multiple_of(rounds),
                    )
                    .await;
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = self.client.shared().rest(self.client.timing().renew()) => {}
                }
            }
        };
        tokio::select! {
            biased;
            () = over.cancelled() => {}
            () = accompany => {}
            () = follow_ledger(&contender, &when, &journal) => {}
        }
    }

    async fn leads(&mut self, token: FencingToken) -> Result<(), LockError> {
        self.leader = None;
        self.journal.flush();
        if let Some(sign) = self.sign.take() {
            sign.release().await?;
        }
        if self.announced != Some(token)
            && let Some(lease) = &self.lease
            && patterns::announce(&self.client, lease, token).await?
        {
            self.announced = Some(token);
        }
        Ok(self.requests.look().await?)
    }

    async fn stands_by(&mut self, holder: &Held, leadership: &Leadership) -> Result<(), LockError> {
        let (Some(token), Some(lease), Leadership::Candidate) = (holder.token, &self.lease, leadership)
        else {
            return Ok(());
        };
        // Nobody has refused this node the lease since its own term.
        if self.announced.is_some_and(|own| token <= own) {
            return Ok(());
        }
        let looks = match self.leader {
            Some(Leader { token: known, pattern }) if known == token => match pattern {
                LeaderPattern::Unknown { looks } => looks,
                LeaderPattern::Same => return Ok(()),
                LeaderPattern::Other => {
                    // Another node with this pattern may have shown it until now.
                    if self.sign.as_ref().is_none_or(|sign| !sign.is_valid()) {
                        self.sign = None;
                        self.sign = patterns::show(&self.client, lease).await?;
                    }
                    return Ok(());
                }
            },
            // A new leader cannot announce this pattern while this node holds its lease.
            Some(_) | None => {
                self.sign = None;
                0
            }
        };
        if looks >= MOST {
            return Ok(());
        }
        self.leader = Some(Leader { token, pattern: LeaderPattern::Unknown { looks: looks + 1 } });
        match patterns::compare(&self.client, &self.contender.name, lease, token).await? {
            Compared::Unknown => {}
            Compared::Same => self.leader = Some(Leader { token, pattern: LeaderPattern::Same }),
            Compared::Other(theirs) => {
                self.leader = Some(Leader { token, pattern: LeaderPattern::Other });
                self.journal.change(Change::StandsBy(self.pattern.clone(), self.started_at));
                self.client.shared().events.publish(Event::PatternsDiffer {
                    name: self.contender.name.clone(),
                    leader: holder.holder.clone(),
                    theirs: theirs.into(),
                    ours: self.pattern.as_str().into(),
                });
                self.sign = patterns::show(&self.client, lease).await?;
            }
        }
        Ok(())
    }
}

/// Reads the claim of each scheduled time while another node leads. If the store loses it, this node may be
/// the next leader, and must not repeat the run.
async fn follow_ledger(contender: &Contender, when: &When, journal: &Journal) {
    let (shared, memory) = (&contender.shared, &journal.memory);
    let is_behind = || when.last_until(shared.clock.wall()) > memory.claim().map(|claim| claim.planned);
    loop {
        shared.rest(CLAIM_TIME).await;
        // Before the read, so that a time that passes during it is not waited for.
        let next = when.next_after(shared.clock.wall()).unwrap_or(PlannedInstant::MAX);
        if !contender.leadership().is_leader() && is_behind() {
            // A failed call is repeated. An outage is reported by the session.
            memory.saw_claim(shared.last_claim(contender.name.clone()).await.ok().flatten());
        }
        let longest = if is_behind() { shared.timing.renew() } else { LONGEST_WAIT };
        shared.rest(between(shared.clock.wall(), next).min(longest)).await;
    }
}
