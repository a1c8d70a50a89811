//! The alert and the state say that a run hangs when it does, and only then.

use super::{
    Exemption, GRACE, LAG, Verdict, ensure,
    evidence::{Attempt, Outcome},
    inbox::{Inbox, LONGEST_CHECK_INTERVAL, MAX_DELIVERY},
    millis,
    timeline::Job,
};

/// No shorter run hangs.
const MIN_HANG: u64 = 15_000;

impl Job<'_> {
    /// From when a run certainly hangs, by the manual. The history may have dropped the longest success.
    fn hangs_at(&self, run: &Attempt) -> Option<u64> {
        let settings = self.settings_of(run);
        if settings.options.timeout.is_some() {
            return None;
        }

        let successes = self
            .attempts
            .iter()
            .filter(|other| other.outcome == Outcome::Succeeded && other.start < run.start);
        let longest = successes.map(|other| self.noticed_end(other) - other.start).max().unwrap_or(0);
        let second_blocked = settings.next_after(settings.next_after(run.start + self.skew)?)?;
        Some(second_blocked.max(run.start + MIN_HANG.max(2 * longest)) + 2 * self.skew + LAG)
    }

    /// Whether the node of this run has loaded another expression by then.
    fn is_edited_during(&self, run: &Attempt, by: u64) -> bool {
        let own = self.settings_of(run).when.to_string();
        let loads = self.loads[run.load..].iter().filter(|load| load.node == run.node && load.at <= by);
        loads.filter_map(|load| load.settings.as_ref()).any(|edited| edited.when.to_string() != own)
    }

    /// Until when a run was in progress under a leader that was to stay.
    fn led_until(&self, run: &Attempt) -> u64 {
        run.end.min(self.term_of(run).span.end).min(self.world.end)
    }
}

pub(super) fn hung_runs_are_shown(job: &Job<'_>) -> Verdict {
    for run in &job.attempts {
        let Some(from) = job.hangs_at(run) else { continue };
        let mut views = job.views_between(from, job.led_until(run));
        let Some(view) = views.find(|view| matches!(view.state, "running" | "waiting" | "ok")) else {
            continue;
        };

        let exemptions = [
            (Exemption::UNRECORDED, job.health[run.node].unrecorded.touches(run.start, view.at)),
            (Exemption::STORE_FORGOT, job.has_lost_write(run.start - LAG, view.at)),
        ];
        ensure!(
            job.is_excused(view.at, &exemptions),
            "the job is {} at {}, while {run:?} hangs",
            view.state,
            view.at
        );
    }
    Ok(())
}

/// The alert may have to wait for the delivery of two earlier ones.
pub(super) fn hung_runs_are_delivered(job: &Inbox<'_>) -> Verdict {
    // The evidence has no alerts from before a retirement.
    for run in job.attempts.iter().filter(|run| run.start >= job.retired_at()) {
        let Some(from) = job.hangs_at(run) else { continue };
        let noticed = from + 2 * MAX_DELIVERY;
        let deadline = noticed + MAX_DELIVERY;
        let latest = if job.accepts_late_alerts { job.led_until(run) + MAX_DELIVERY } else { deadline };
        let is_reported = job.of_kind("hung").any(|alert| (run.start..latest).contains(&alert.at));
        if job.led_until(run) < noticed || job.is_paused_between(run.start, noticed) || is_reported {
            continue;
        }

        // A run that still hangs after that wait must be reported.
        let is_reported_later =
            job.of_kind("hung").any(|alert| alert.run == Some((run.token, run.scheduled)));
        let awaits_sender = job.waits_for_crashed_senders().iter().any(|wait| {
            let resumed = wait.end + 2 * MAX_DELIVERY;
            wait.start < deadline && from < resumed && (job.led_until(run) < resumed || is_reported_later)
        });

        let awaits_check = job.is_edited_during(run, from)
            && (job.led_until(run) < noticed + LONGEST_CHECK_INTERVAL || is_reported_later);

        let exemptions = [
            (Exemption::DELAYED_ALERT, !job.is_delivery_smooth(run.start - GRACE, run.start, deadline)),
            (Exemption::CRASHED_SENDER, awaits_sender),
            (Exemption::EDIT_DURING_HANG, awaits_check),
        ];
        ensure!(
            job.is_excused(from, &exemptions)
                || job.is_excused(from, &job.alert_exemptions(run.start - LAG, deadline)),
            "no alert, although {run:?} hangs from {from}"
        );
    }
    Ok(())
}

/// A run within its time limit does not hang.
pub(super) fn hung_runs_are_long(job: &Inbox<'_>) -> Verdict {
    for alert in job.of_kind("hung") {
        let is_named = |run: &&Attempt| alert.run == Some((run.token, run.scheduled)) && run.start < alert.at;
        let attempts: Vec<_> = job.attempts.iter().filter(is_named).collect();
        let Some(first) = attempts.first() else { continue };

        let is_long = attempts.iter().any(|run| {
            let min = job.settings_of(run).options.timeout.map_or(MIN_HANG, |limit| millis(limit) + GRACE);
            run.end.min(alert.at) + LAG >= run.start + min
        });
        ensure!(
            is_long || job.is_excused(alert.at, &job.illusions(first.start, alert.at)),
            "{alert:?} is about {attempts:?}"
        );
    }
    Ok(())
}
