//! What accompanies a schedule beside its runs: it announces the pattern, compares it with the leader's, and looks for requests.
//!
//! It runs on the engine's runtime, because a schedule that blocks has none, and its thread may be busy for hours. No run depends on it.

use std::sync::Arc;

use simba_backend::{FencingToken, Held, LeaseName};

use super::{
    journal::Journal,
    patterns::{self, Compared},
    report::Report,
    request::Requests,
    runner::Plan,
};
use crate::{
    client::Simba,
    driver::Event,
    election::{Contender, Leadership},
    lock::{LockError, LockTerm},
};

/// How often this node asks for the pattern of one leader. An older version announces none.
const MOST: u32 = 10;

pub(super) struct Companion {
    client: Simba,
    contender: Arc<Contender>,
    pattern: String,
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
            requests: Arc::clone(&plan.requests),
            journal: Arc::clone(&plan.journal),
            report,
            announced: None,
            leader: None,
            sign: None,
        };
        client.shared().spawn(companion.run());
    }

    /// Runs until the schedule is over.
    async fn run(mut self) {
        let contender = Arc::clone(&self.contender);
        let holder = contender.holder();
        let over = contender.over.clone();
        let accompany = async {
            loop {
                let changed = contender.changed();
                let (leadership, held) = (contender.leadership(), holder.borrow().clone());
                // A failed call is repeated at the next look. An outage is reported by the session.
                drop(match leadership.term() {
                    Some(term) => self.leads(term.token()).await,
                    None => self.stands_by(&held, &leadership).await,
                });
                let token = leadership.term().map(|term| term.token());
                self.report.refresh(&self.client.inspect_unchecked(), &contender.name, token).await;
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
