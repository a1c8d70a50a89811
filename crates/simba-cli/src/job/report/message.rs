//! What alerts and mails say, and the calls that deliver them.

use std::sync::Arc;

use nix::unistd::{User, geteuid};
use simba::{
    FencingToken, LeaseName, NodeLabel, PlannedInstant,
    backend::Owner,
    schedule::{
        Run, RunOutcome,
        alerts::{Advice, Condition, JobAlert, Route},
    },
};

use super::{
    hook::{Call, Hook, run_variables},
    routes,
};
use crate::{
    duration::show,
    job::{Job, now},
    mail::Mail,
    output,
    secret::hide_in_text,
    shorten::list,
};

/// A complete message for a person.
pub(super) struct Alert {
    /// The value of `SIMBA_ALERT`.
    pub(super) kind: &'static str,
    /// One line, without quotes, backslashes or any of the command's output.
    pub(super) subject: String,
    details: String,
    run: Option<Run>,
    /// The end of that run's output.
    output: String,
    is_about_job: bool,
}

impl Alert {
    /// An alert about the whole process.
    pub(super) fn of_node(kind: &'static str, subject: String, details: String) -> Self {
        Self { kind, subject, details, run: None, output: String::new(), is_about_job: false }
    }

    /// `output` is the end of what the alert's run has printed.
    pub(super) fn of_job(job: &Job, node: &NodeLabel, alert: &JobAlert, output: &str) -> Self {
        let JobAlert { change, holders, store_error, .. } = alert;
        let mut message = match (change.condition, &change.run) {
            (Condition::Healthy, Some(run)) => return Self::recovered(job, run, change.since, output),
            (Condition::Hung, Some(run)) => Self::hung(job, run, alert.advice == Advice::Running, output),
            (Condition::Failing, Some(run)) => Self::failing(job, run, change.is_final_failure, output),
            (_, missed) => Self::overdue(job, node, change.since, missed.is_some()),
        };

        if job.when.delay().is_none() {
            message.details += &format!("\nOwed:      simba history {} --owed", job.name);
        }
        if let Some(error) = store_error {
            message.details += &format!("\nStore:     {}", hide_in_text(error));
        }
        message.details += &format!("\n\n{}", advice(&job.name, &alert.advice, holders));
        message
    }

    fn of_run(kind: &'static str, job: &Job, run: &Run, summary: &str, why: &str, output: &str) -> Self {
        let name = &job.name;
        let place = run.node.as_ref().map_or_else(String::new, |node| format!(" on {node}"));

        let mut details = format!("{why}\n\nScheduled: {}", output::local(&job.when, run.scheduled));
        if run.manual && !is_mark(run) {
            details += " (triggered manually)";
        }
        if let Some(duration) = run.duration
            && !is_mark(run)
        {
            details += &format!("\nDuration:  {}", show(duration));
        }
        if run.attempt > 1 {
            details += &format!("\nAttempts:  {}", run.attempt);
        }
        if let Some(note) = &run.note {
            details += &format!("\nNote:      {note}");
        }
        details += &format!("\nHistory:   simba history {name}");

        Self {
            kind,
            subject: format!("{name} {summary}{place}"),
            details,
            run: Some(run.clone()),
            output: output.to_owned(),
            is_about_job: true,
        }
    }

    fn failing(job: &Job, run: &Run, is_final: bool, output: &str) -> Self {
        let summary = match run.outcome {
            RunOutcome::TimedOut => "timed out",
            RunOutcome::Interrupted => "was interrupted",
            RunOutcome::Abandoned => "was abandoned",
            _ => "failed",
        };
        let cause = match (&run.error, run.outcome) {
            (Some(error), _) => error,
            (None, RunOutcome::Abandoned) => "was interrupted more often than max_restarts allows",
            (None, _) => "has no recorded result: its host stopped, or lost the store",
        };

        let reminder =
            job.remind_after.map_or_else(String::new, |after| format!(", or {} has passed", show(after)));
        let outlook = if is_final {
            format!("Further failures send no alert until a run has succeeded{reminder}.")
        } else {
            "If a scheduled run is the first to fail for good, it sends an alert of its own.".to_owned()
        };
        let why = format!("The job {cause}.\n{outlook}");
        Self::of_run("failing", job, run, summary, &why, output)
    }

    fn hung(job: &Job, run: &Run, is_running: bool, output: &str) -> Self {
        if !is_running {
            return Self::of_run("hung", job, run, "seems to hang", "The run took unusually long.", output);
        }

        let limit = if job.plan.max_run.is_some() { "" } else { ", or set max_run to limit all runs" };
        let why = format!(
            "The run has lasted {}, and no other run starts before it ends.\n\
             Stop it with `simba cancel {}`{limit}.",
            show(now().saturating_since(run.started.unwrap_or(run.scheduled))),
            job.name
        );
        Self::of_run("hung", job, run, "seems to hang", &why, output)
    }

    fn recovered(job: &Job, run: &Run, since: PlannedInstant, output: &str) -> Self {
        let event =
            if is_mark(run) { "An operator has marked the run as done" } else { "A run has succeeded" };
        let why = format!("{event}, {} after the last alert.", show(now().saturating_since(since)));
        Self::of_run("recovered", job, run, "recovered", &why, output)
    }

    fn overdue(job: &Job, node: &NodeLabel, since: PlannedInstant, was_missed: bool) -> Self {
        let name = &job.name;
        let cause = if was_missed { ": its time was missed, and is not caught up" } else { "" };
        let details = format!(
            "A successful run has been due since {}{cause}.\n\nSeen by:   {node}\nHistory:   simba history {name}",
            output::local(&job.when, since)
        );
        Self { is_about_job: true, ..Self::of_node("overdue", format!("{name} is overdue"), details) }
    }

    fn text(&self, heading: &str, output: &[u8]) -> Vec<u8> {
        let heading = if output.is_empty() { String::new() } else { format!("\n{heading}:\n") };
        let text = format!("{}\n\n{}\n{heading}", self.subject, self.details);
        [text.as_bytes(), output].concat()
    }

    /// The call that delivers it on a route of this job. A mail carries the run's `whole_output`, which then
    /// needs no mail of its own.
    pub(super) fn call(&self, route: Route, job: &Job, whole_output: &[u8]) -> Option<Call> {
        let text = self.text("End of the output", self.output.as_bytes());
        if routes::hook(route) == Hook::OnAlert {
            return self.hook_call(job, &String::from_utf8_lossy(&text));
        }

        let mail = Mail {
            to: &job.mail_to,
            from: job.mail_from.as_ref(),
            subject: format!("simba: {}", self.subject),
            content_type: None,
            transfer_encoding: None,
            body: if whole_output.is_empty() { text } else { self.text("Output", whole_output) },
        };
        Call::mail(job, &mail)
    }

    fn hook_call(&self, job: &Job, text: &str) -> Option<Call> {
        let no_run = Run::new(PlannedInstant::default(), FencingToken::FIRST, RunOutcome::Ended);
        let mut variables = run_variables(job.name.as_str(), self.run.as_ref().unwrap_or(&no_run));
        if self.run.is_none() {
            variables.iter_mut().filter_map(|(_, value)| value.as_mut()).for_each(String::clear);
        }

        let name = if self.is_about_job { job.name.as_str() } else { "" };
        variables.extend([
            ("SIMBA_JOB", Some(name.to_owned())),
            ("SIMBA_ALERT", Some(self.kind.to_owned())),
            ("SIMBA_SUBJECT", Some(self.subject.clone())),
        ]);
        Call::hook(job, Hook::OnAlert, variables, text)
    }
}

/// Whether the entry is that of `simba mark-done`, which has run on no node.
const fn is_mark(run: &Run) -> bool {
    run.backfill && run.node.is_none()
}

/// What happens next, or what the operator can do. `holders` have the lock that the job waits for.
pub(super) fn advice(job: &LeaseName, advice: &Advice, holders: &[Arc<Owner>]) -> String {
    match advice {
        Advice::CaughtUp => "The job has caught up since.".to_owned(),
        Advice::Running => "A run is in progress.".to_owned(),
        Advice::NoLeader => "No node leads the job. Start it on a host, or end the drain.".to_owned(),
        Advice::Postponed(next) => format!(
            "Each new leader starts the delay again, and has postponed the run to {}.\n\
             If leaders change that often, use `every` instead of `after`, or set a short `initial_delay`.",
            output::instant(*next)
        ),
        Advice::Unknown => {
            "Simba may still run the job by itself. See `simba jobs` and the leader's log.".to_owned()
        }
        Advice::Waits(waiting) => {
            let holders: Vec<_> = holders.iter().map(ToString::to_string).collect();
            let held_by =
                if holders.is_empty() { String::new() } else { format!(", held by {}", list(&holders)) };
            format!(
                "The run is {waiting}{held_by}. It starts by itself when its turn comes.\n\
                 If such a wait is normal, set overdue_after."
            )
        }
        Advice::Trigger { at, had_started } => {
            let why = if *had_started {
                "The run had started, so check first whether its work was done. To repeat it"
            } else {
                "Simba will not run that time. To run it"
            };
            format!("{why}:\n  simba trigger {job} --at {}", output::instant(*at))
        }
    }
}

/// Mails the output of a run, if there is any. The subject begins like cron's, so mail filters keep working.
/// It names the job, because the command may contain a password.
pub(super) fn output_mail(job: &Job, node: &NodeLabel, body: Vec<u8>) -> Option<Call> {
    if body.is_empty() {
        return None;
    }

    let own_user = || Some(User::from_uid(geteuid()).ok()??.name);
    let user = job.launch().and_then(|launch| launch.user.clone()).or_else(own_user);
    let variable = |name| job.launch()?.env.get(name).map(String::as_str).filter(|value| !value.is_empty());

    let mail = Mail {
        to: &job.mail_to,
        from: job.mail_from.as_ref(),
        subject: format!("Cron <{}@{node}> {}", user.as_deref().unwrap_or("simba"), job.name),
        content_type: variable("CONTENT_TYPE"),
        transfer_encoding: variable("CONTENT_TRANSFER_ENCODING"),
        body,
    };
    Call::mail(job, &mail)
}
