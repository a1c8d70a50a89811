//! Checks a history. It reads no clock and reports only what is certain, so a slow host cannot fail a safety
//! rule.

use std::collections::BTreeMap;

use crate::{
    fault::Fault,
    history::{Event, Goal, LEASE, LOGIN_WITHIN, PREFERRED, Record, after},
};

#[cfg(test)]
mod tests;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) terms: usize,
    pub(crate) runs: usize,
    pub(crate) faults: usize,
    pub(crate) faults_that_bit: usize,
    pub(crate) rejected_writes: usize,
    /// What lost writes explain.
    pub(crate) tolerated: Tolerated,
    /// Each starts with the name of its rule.
    pub(crate) violations: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tolerated {
    pub(crate) overlaps: usize,
    pub(crate) low_tokens: usize,
    pub(crate) repeats: usize,
}

/// A term and the interval in which it was certainly valid: a term that has read invalid never reads valid
/// again.
#[derive(Debug)]
struct Term<'a> {
    process: &'a str,
    token: u64,
    since: u64,
    until: u64,
}

/// A period in which the store may have lost writes.
struct Loss {
    since: u64,
    /// The last deadline that the lost writes can have promised.
    last_deadline: u64,
    /// The last scheduled time whose claim can be among them.
    last_scheduled: u64,
    is_failover: bool,
}

pub(crate) fn check(history: &[Record]) -> Verdict {
    let mut verdict = Verdict::default();
    let losses: Vec<Loss> = history.iter().filter_map(loss).collect();
    for (lease, terms) in terms(history) {
        verdict.terms += terms.len();
        verdict.check_overlaps(lease, &terms, &losses);
        verdict.check_tokens(lease, &terms, &losses);
    }
    verdict.check_runs(history, &losses);
    verdict.check_writes(history);
    verdict.check_faults(history);
    let crashed = history.iter().filter(|record| record.event == Event::Crashed);
    verdict.violations.extend(crashed.map(|record| format!("crash: {} exited on its own", record.process)));
    verdict.violations.extend(unmet_progress(history));
    verdict.violations.extend(missed_logins(history));
    verdict
}

fn loss(record: &Record) -> Option<Loss> {
    let Event::Loss { since, unix_millis, is_failover } = record.event else { return None };
    Some(Loss { since, last_deadline: after(record.time, LEASE), last_scheduled: unix_millis, is_failover })
}

/// The terms of each lease, in the order in which they began.
fn terms(history: &[Record]) -> BTreeMap<&str, Vec<Term<'_>>> {
    let mut intervals = BTreeMap::new();
    for Record { time, process, event } in history {
        if let Event::Valid { lease, token, since } = event {
            let until = intervals.entry((lease, *since, process, *token)).or_insert(*time);
            *until = *time.max(until);
        }
    }
    let mut terms: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for ((lease, since, process, token), until) in intervals {
        terms.entry(lease).or_default().push(Term { process, token, since, until });
    }
    terms
}

impl std::fmt::Display for Term<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "token {} of {} (valid from {} to {})", self.token, self.process, self.since, self.until)
    }
}

impl Verdict {
    fn check_overlaps(&mut self, lease: &str, terms: &[Term<'_>], losses: &[Loss]) {
        for (index, first) in terms.iter().enumerate() {
            for second in terms[index + 1..].iter().take_while(|second| second.since < first.until) {
                let until = first.until.min(second.until);
                if losses.iter().any(|loss| loss.since <= second.since && until <= loss.last_deadline) {
                    self.tolerated.overlaps += 1;
                } else {
                    self.violations.push(format!("overlap: {lease} had {first} and {second}"));
                }
            }
        }
    }

    /// A loss explains a low token only in relation to a term that the store can have forgotten. A
    /// failover explains none.
    fn check_tokens(&mut self, lease: &str, terms: &[Term<'_>], losses: &[Loss]) {
        let mut highest = 0;
        for (index, term) in terms.iter().enumerate() {
            if term.token > highest {
                highest = term.token;
                continue;
            }
            let is_forgotten = |earlier: &Term<'_>| {
                losses.iter().any(|loss| {
                    !loss.is_failover && earlier.since <= loss.last_deadline && loss.since <= term.since
                })
            };
            match terms[..index].iter().rfind(|earlier| earlier.token >= term.token && !is_forgotten(earlier))
            {
                Some(earlier) => self.violations.push(format!("token: {lease} had {term} after {earlier}")),
                None => self.tolerated.low_tokens += 1,
            }
        }
    }

    fn check_runs(&mut self, history: &[Record], losses: &[Loss]) {
        let mut runs: BTreeMap<_, Vec<&Record>> = BTreeMap::new();
        for record in history {
            if let Event::Run { lease, scheduled } = &record.event {
                self.runs += 1;
                runs.entry((lease, *scheduled)).or_default().push(record);
            }
        }
        for ((lease, scheduled), mut runs) in runs {
            runs.sort_by_key(|run| run.time);
            // Each loss can forget the claim once.
            let mut unused = losses.iter().filter(|loss| scheduled <= loss.last_scheduled).peekable();
            for repeat in &runs[1..] {
                if unused.next_if(|loss| loss.since <= repeat.time).is_some() {
                    self.tolerated.repeats += 1;
                } else {
                    let first = &runs[0].process;
                    let second = &repeat.process;
                    self.violations
                        .push(format!("repeat: {lease} ran {scheduled} on {first} and on {second}"));
                }
            }
        }
    }

    /// No loss excuses the resource.
    fn check_writes(&mut self, history: &[Record]) {
        let mut highest = BTreeMap::new();
        for record in history {
            let (Event::Accepted { lease, token } | Event::Rejected { lease, token }) = &record.event else {
                continue;
            };
            let highest = highest.entry(lease).or_insert(0);
            let is_accepted = matches!(record.event, Event::Accepted { .. });
            if is_accepted == (*token < *highest) {
                self.violations.push(format!("fencing: \"{record}\" while the highest token was {highest}"));
            }
            if is_accepted {
                *highest = *token.max(highest);
            } else {
                self.rejected_writes += 1;
            }
        }
    }

    fn check_faults(&mut self, history: &[Record]) {
        let mut bitten = Vec::new();
        for record in history {
            if let Event::Fault { kind, bit, .. } = &record.event {
                self.faults += 1;
                bitten.extend(bit.then_some(kind));
            }
        }
        self.faults_that_bit = bitten.len();
        if bitten.is_empty() || self.terms == 0 {
            self.violations.push(format!(
                "idle: the run had {} terms, and {} faults bit",
                self.terms,
                bitten.len()
            ));
        }
        for record in history {
            if let Event::Expect { goal: Goal::Fault, name } = &record.event
                && !bitten.contains(&name)
            {
                self.violations.push(format!("idle: no {name} fault had an effect"));
            }
        }
    }
}

/// The goals that the workloads have not reached after the faults.
pub(crate) fn unmet_progress(history: &[Record]) -> Vec<String> {
    let Some(healed) = history.iter().rposition(|record| record.event == Event::Healed) else {
        return vec!["progress: the history ends before the faults do".into()];
    };
    // For one lease duration a node can work without reaching the store.
    let start = after(history[healed].time, LEASE);
    let unmet = history.iter().filter_map(|record| {
        let Event::Expect { goal, name } = &record.event else { return None };
        let what = match goal {
            Goal::Fault | Goal::Login => return None,
            Goal::Term | Goal::Process => "new term",
            Goal::Write => "accepted write",
            Goal::Run => "run",
            Goal::Preferred => "term as the preferred leader",
            Goal::Spread => "runs on different nodes",
        };

        let mut first_to_run = BTreeMap::new();
        let reaches = |record: &Record| match (goal, &record.event) {
            (Goal::Term, Event::Valid { lease, since, .. }) => lease == name && *since >= start,
            (Goal::Process, Event::Valid { since, .. }) => record.process == *name && *since >= start,
            (Goal::Write, Event::Accepted { lease, .. }) | (Goal::Run, Event::Run { lease, .. }) => {
                lease == name && record.time >= start
            }
            (Goal::Preferred, Event::Valid { lease, .. }) => {
                lease == PREFERRED && record.process == *name && record.time >= start
            }
            (Goal::Spread, Event::Run { lease, scheduled })
                if lease.starts_with(name) && record.time >= start =>
            {
                let first = first_to_run.entry(*scheduled).or_insert_with(|| record.process.clone());
                *first != record.process
            }
            _ => false,
        };
        let is_reached = history[healed..].iter().any(reaches);
        (!is_reached).then(|| format!("progress: {name} had no {what} after the faults"))
    });
    unmet.collect()
}

/// The faults after which the bystander was locked out. A fault of the servers in that time is an excuse, and
/// is checked at its own end.
fn missed_logins(history: &[Record]) -> Vec<String> {
    if !history.iter().any(|record| matches!(record.event, Event::Expect { goal: Goal::Login, .. })) {
        return Vec::new();
    }

    let missed = history.iter().filter_map(|fault| {
        let Event::Fault { kind, .. } = &fault.event else { return None };
        let deadline = after(fault.time, LOGIN_WITHIN);

        let mut later = history.iter().filter(|record| record.time > fault.time);
        let is_met_or_excused = later.any(|record| match &record.event {
            Event::Login => record.time <= deadline,
            Event::Fault { kind, since, .. } => {
                *since <= deadline && Fault::OF_SERVERS.iter().any(|outage| outage.name() == kind)
            }
            _ => false,
        });

        (!is_met_or_excused)
            .then(|| format!("bystander: no login within {LOGIN_WITHIN:?} after {kind} at {}", fault.time))
    });
    missed.collect()
}
