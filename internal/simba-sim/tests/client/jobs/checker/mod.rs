//! The invariants of scheduled jobs. They know only the [evidence](super::evidence) that a user has.
//!
//! | file | what must hold |
//! |---|---|
//! | `due` | each scheduled time runs if it is owed, and does not if a policy or a command skips it |
//! | `progress` | leaders, retries, restarts, manual runs and fixed delays come when they should |
//! | `unasked` | a settled time stays settled, and pauses, cancellations and limits on restarts hold |
//! | `limits` | runs keep to their locks, slots, `max_running` and time limits |
//! | `outcomes` | a run that has succeeded did all its steps, and `on_outcome` gets each result |
//! | `views` | the state and the history tell the truth |
//! | `account` | so do the list of owed times, `mark-done` and the plan of an edit |
//! | `alerts` | each route hears of each incident |
//! | `advice` | the commands in alerts are harmless, late and twice |
//! | `hangs` | the alert and the state agree on a hung run |
//! | `outages` | each node reports an outage of the store, and its end |
//! | `noise` | an alert is true, comes only once, and its advice is safe |
//!
//! `timeline`, `obstacles` and `retries` work out who led a job, and when nothing kept it from running. A
//! fault excuses only the node that it hit, and only for as long as it did.
//!
//! A rule is fatal, unless it is only about the timing or the number of alerts: see [`is_fatal`].
//!
//! The main rule, in `due`, does not believe the history. For each scheduled time, it works out from
//! `docs/reference/schedules.md` whether that time had to run, and by when.
//!
//! The rules for alerts hold for each route by itself. A false alert is a violation, and so is each copy of
//! an alert that no separate crash or lost write explains.

mod account;
mod advice;
mod alerts;
mod due;
mod exemptions;
mod expectation;
mod hangs;
mod inbox;
mod limits;
mod noise;
mod obstacles;
mod outages;
mod outcomes;
mod progress;
mod retries;
mod spans;
mod timeline;
mod unasked;
mod views;

use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use simba::PlannedInstant;

use self::{
    exemptions::{Exemption, Skip},
    inbox::{DELIVERED_ALERTS, EXCUSED_ALERTS, Inbox},
    obstacles::Health,
    timeline::Job,
};
use super::evidence::{self, Evidence};

/// How late a run may be before the views must show it.
const GRACE: u64 = 60_000;

/// How long a takeover, a command or a write to the history may take without a fault.
const LAG: u64 = 3_000;

/// The longest time for which a node stays away after it has stepped down by itself.
const COOLDOWN: u64 = 20_000;

/// So many of a hundred scheduled times must get a verdict.
const MIN_JUDGED: u64 = 90;

/// For a hundred delivered alerts, so many may be excused as missing, late, repeated or untrue. A few
/// worlds with a long outage can dominate a small sample.
const fn max_excused(delivered: u64) -> u64 {
    if delivered < 5_000 { 12 } else { 9 }
}

/// The first violation of a rule.
type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($text:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($text)*));
        }
    };
}
use ensure;

type Rule = (&'static str, fn(&Job<'_>) -> Verdict);

macro_rules! rules {
    ($($group:ident::$rule:ident,)*) => { &[$((stringify!($rule), $group::$rule)),*] };
}

/// These are fatal.
const RULES: &[Rule] = rules![
    due::owed_times_run,
    due::skipped_times_do_not_run,
    due::no_backlog_runs,
    progress::a_free_job_gets_a_leader,
    progress::retries_happen,
    progress::handed_over_retries_happen,
    progress::restarts_happen,
    progress::triggers_run,
    progress::delays_are_kept,
    progress::deploys_keep_a_delay,
    unasked::no_time_runs_twice,
    unasked::replaced_expressions_have_ended,
    unasked::repaired_times_stay_settled,
    unasked::given_up_times_stay_settled,
    unasked::moved_times_stay_settled,
    unasked::pauses_hold,
    unasked::cancelled_runs_stay_cancelled,
    unasked::restarts_are_limited,
    advice::alerts_repair_only_their_own_run,
    advice::advised_repairs_repeat_no_work,
    advice::advised_cancels_stop_no_other_attempt,
    limits::runs_exclude_each_other,
    limits::max_running_holds,
    limits::a_retry_keeps_its_position,
    limits::time_limits_hold,
    outcomes::successes_did_all_steps,
    outcomes::results_are_reported_once,
    outcomes::missed_times_are_reported,
    hangs::hung_runs_are_shown,
    views::every_time_is_accounted_for,
    views::given_up_times_are_trouble,
    views::a_success_ends_trouble,
    views::pauses_name_what_they_discard,
    account::listed_times_are_owed,
    account::owed_times_are_listed,
    account::marks_are_refused_for_a_reason,
    account::plans_come_true,
    account::waits_name_the_retry_ahead,
];

type InboxRule = (&'static str, fn(&Inbox<'_>) -> Verdict);

/// These are fatal too, and hold for each of a job's routes.
const INBOX_RULES: &[InboxRule] = rules![
    alerts::failures_are_delivered,
    alerts::a_recovery_is_not_the_last_word,
    alerts::failed_repairs_are_delivered,
    alerts::manual_runs_mute_no_missed_time,
    alerts::shown_trouble_is_delivered,
    alerts::jobs_without_a_leader_are_reported,
    alerts::missed_times_are_delivered,
    hangs::hung_runs_are_delivered,
    outages::outages_are_delivered,
    outages::a_restart_is_not_called_lost,
    noise::failures_are_true,
    noise::advice_is_safe,
];

/// The timing and the number of each route's alerts. A few fresh worlds may break these.
const BUDGETED_RULES: &[InboxRule] = rules![
    alerts::recoveries_are_delivered,
    alerts::reminders_come,
    alerts::lasting_trouble_is_repeated,
    hangs::hung_runs_are_long,
    outages::reported_outages_have_happened,
    noise::alerts_have_a_reason,
    noise::each_duplicate_has_a_fault,
    noise::restarted_runs_are_quiet,
    noise::overdue_runs_are_late,
    noise::moving_queues_are_quiet,
    noise::summaries_name_affected_jobs,
];

/// The budgeted rule that is broken instead of one of the [`INBOX_RULES`], if the alert is only late.
const ALERTS_ARE_PROMPT: &str = "alerts_are_prompt";

pub(crate) fn rule_names() -> impl Iterator<Item = &'static str> {
    let of_inboxes = INBOX_RULES.iter().chain(BUDGETED_RULES).map(|(name, _)| *name);
    RULES.iter().map(|(name, _)| *name).chain(of_inboxes)
}

/// Whether one world that breaks this rule fails any sweep.
pub(crate) fn is_fatal(rule: &str) -> bool {
    rule != ALERTS_ARE_PROMPT && BUDGETED_RULES.iter().all(|(name, _)| *name != rule)
}

#[derive(Debug, Default)]
pub(crate) struct Judgement {
    /// The first one of each rule in each job, after the name of that rule.
    pub(crate) violations: Vec<(&'static str, String)>,
    /// The scheduled times by their verdicts, the uses of each exemption, and each rule's excused cases.
    pub(crate) counts: BTreeMap<&'static str, u64>,
    /// The same, one by one.
    pub(crate) log: Vec<String>,
    current_rule: &'static str,
}

/// Applies the rules with these names.
pub(crate) fn judge(evidence: &Evidence, names: &[&str]) -> Judgement {
    for name in names {
        assert!(rule_names().any(|known| known == *name), "there is no rule {name}");
    }

    let health: Vec<_> = evidence.nodes.iter().map(|node| Health::of(node, evidence)).collect();
    let judgement = RefCell::<Judgement>::default();

    // Rules can excuse these too. The summary of an outage counts with the jobs that it names.
    let outages =
        evidence.nodes.iter().flat_map(|node| &node.alerts).filter(|alert| alert.kind == "store_down");
    judgement.borrow_mut().counts.insert(DELIVERED_ALERTS, outages.count() as u64);

    for index in 0..evidence.jobs.len() {
        let job = Job::new(evidence, &health, index, &judgement);
        due::count_times(&job);
        job.alerts.iter().for_each(|alert| job.count(DELIVERED_ALERTS, alert.at));

        for (name, rule) in RULES.iter().filter(|(name, _)| names.contains(name)) {
            judgement.borrow_mut().current_rule = name;
            if let Err(text) = rule(&job) {
                job.violate(name, &format!("{text} ({})", job.name));
            }
        }

        for inbox in job.inboxes() {
            for rule in INBOX_RULES.iter().chain(BUDGETED_RULES).filter(|(name, _)| names.contains(name)) {
                judge_inbox(&inbox, *rule);
            }
        }
    }
    judgement.into_inner()
}

fn judge_inbox(inbox: &Inbox<'_>, (name, rule): InboxRule) {
    inbox.judgement.borrow_mut().current_rule = name;
    let Err(first) = rule(inbox) else { return };

    // A late alert must not hide a lost one after it.
    let (broken, text) = match rule(&inbox.accepting_late_alerts()) {
        Ok(()) => (ALERTS_ARE_PROMPT, format!("by the deadline of {name}, {first}")),
        Err(text) => (name, text),
    };
    inbox.violate(broken, &format!("{text} ({} to {})", inbox.name, inbox.recipient));
}

/// Returns a table of the verdicts and exemptions among these counts, and whether the exemptions are few.
pub(crate) fn summarize(counts: &BTreeMap<&'static str, u64>) -> (String, bool) {
    let with = |prefix: &'static str| counts.iter().filter(move |(name, _)| name.starts_with(prefix));
    let judged: u64 = with("judged time").map(|(_, count)| count).sum();
    let times = judged + with("exempt time").map(|(_, count)| count).sum::<u64>();

    let per_mille = judged * 1_000 / times.max(1);
    let mut lines =
        vec![format!("judged {judged} of {times} scheduled times: {}.{}%", per_mille / 10, per_mille % 10)];
    let [excuses, skips] =
        ["excused", "skipped:"].map(|kind| with(kind).map(|(_, count)| count).sum::<u64>());
    lines.push(format!("{excuses} excuses, {skips} skips"));

    let listed =
        ["judged time", "exempt time", "excused", "skipped:", "alerts that"].into_iter().flat_map(with);
    lines.extend(listed.map(|(name, count)| format!("{count:>8}  {name}")));

    for rule in rule_names() {
        if let Some(count) = counts.get(rule) {
            lines.push(format!("{count:>8}  excused by {rule}"));
        }
    }

    let [delivered, excused] = [DELIVERED_ALERTS, EXCUSED_ALERTS].map(|name| counts.get(name).unwrap_or(&0));
    (lines.join("\n"), per_mille >= 10 * MIN_JUDGED && excused * 100 <= delivered * max_excused(*delivered))
}

/// Each skip, and in how many jobs it may apply for each 100 worlds.
pub(crate) fn skip_ceilings() -> impl Iterator<Item = (&'static str, u64)> {
    Skip::ALL.iter().map(|Skip(name, ceiling)| (*name, *ceiling))
}

impl Job<'_> {
    fn violate(&self, rule: &'static str, text: &str) {
        let rank = if is_fatal(rule) { "fatal" } else { "budgeted" };
        self.judgement.borrow_mut().violations.push((rule, format!("{rule} ({rank}): {text}")));
    }

    /// Several views may show the same case, which counts once.
    fn count(&self, name: &'static str, about: u64) {
        let mut judgement = self.judgement.borrow_mut();
        let line = format!("{name}: {} {about}", self.name);

        if !judgement.log.contains(&line) {
            *judgement.counts.entry(name).or_default() += 1;
            judgement.log.push(line);
        }
    }

    /// Returns whether one of these exemptions applies to what happened at this time, and counts the first.
    fn is_excused(&self, at: u64, exemptions: &[(Exemption, bool)]) -> bool {
        let Some((exemption, _)) = exemptions.iter().find(|(_, applies)| *applies) else { return false };
        let rule = self.judgement.borrow().current_rule;
        self.count(exemption.0, at);
        self.count(rule, at);
        true
    }

    /// Returns whether this skip applies, and counts it once for the job.
    fn skips(&self, Skip(name, _): Skip, applies: bool) -> bool {
        assert!(skip_ceilings().any(|(known, _)| known == name), "add {name:?} to `Skip::ALL`");
        if applies {
            self.count(name, 0);
        }
        applies
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap()
}

fn instant(millis: u64) -> PlannedInstant {
    PlannedInstant::from_millis(millis).unwrap()
}
