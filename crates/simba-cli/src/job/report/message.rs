//! What alerts and mails say, and the calls that deliver them.

use std::{sync::Arc, time::Duration};

use nix::unistd::{User, geteuid};
use simba::{
    FencingToken, NodeLabel, PlannedInstant,
    schedule::{Run, RunOutcome},
};

use super::hook::{Call, Hook, run_variables};
use crate::{
    duration::show,
    job::{Job, between, now},
    mail::{Mail, Recipients},
    output,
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

    fn of_run(kind: &'static str, job: &Job, run: &Run, summary: &str, why: &str, output: &str) -> Self {
        let name = &job.name;
        let place = run.node.as_ref().map_or_else(String::new, |node| format!(" on {node}"));

        let mut details = format!("{why}\n\nScheduled: {}", output::local(&job.when, run.scheduled));
        if run.manual {
            details += " (triggered manually)";
        }
        if let Some(duration) = run.duration {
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

    pub(super) fn failing(job: &Job, run: &Run, output: &str) -> Self {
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

        let why = format!("The job {cause}.\nFurther failures send no alert until a run has succeeded.");
        Self::of_run("failing", job, run, summary, &why, output)
    }

    pub(super) fn hung(job: &Job, run: &Run, output: &str) -> Self {
        let why = format!(
            "The run has lasted {}, and no other run starts before it ends.\n\
             Stop it with `simba cancel {}`, or set max_run to limit all runs.",
            show(between(run.started.unwrap_or(run.scheduled), now())),
            job.name
        );
        Self::of_run("hung", job, run, "seems to hang", &why, output)
    }

    pub(super) fn recovered(job: &Job, run: &Run, since: PlannedInstant, output: &str) -> Self {
        let why = format!("A run has succeeded, {} after the last alert.", show(between(since, now())));
        Self::of_run("recovered", job, run, "recovered", &why, output)
    }

    pub(super) fn overdue(job: &Job, node: &NodeLabel, by: Duration, cause: &str) -> Self {
        let name = &job.name;
        let details = format!(
            "A successful run has been due for {}: {cause}.\n\n\
             Seen by:   {node}\nHistory:   simba history {name}\nRun now:   simba trigger {name}",
            show(by)
        );
        Self { is_about_job: true, ..Self::of_node("overdue", format!("{name} is overdue"), details) }
    }

    fn text(&self, heading: &str, output: &[u8]) -> Vec<u8> {
        let heading = if output.is_empty() { String::new() } else { format!("\n{heading}:\n") };
        let text = format!("{}\n\n{}\n{heading}", self.subject, self.details);
        [text.as_bytes(), output].concat()
    }

    /// The calls that deliver it. The mail carries the run's `whole_output`, which then needs no mail of its
    /// own.
    pub(super) fn calls(&self, job: &Job, whole_output: &[u8]) -> Vec<Call> {
        let text = self.text("End of the output", self.output.as_bytes());
        let hook = self.hook_call(job, &String::from_utf8_lossy(&text));

        let mail = Mail {
            to: &job.mail_to,
            from: job.mail_from.as_ref(),
            subject: format!("simba: {}", self.subject),
            content_type: None,
            transfer_encoding: None,
            body: if whole_output.is_empty() { text } else { self.text("Output", whole_output) },
        };
        Call::mail(job, &mail).into_iter().chain(hook).collect()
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

    /// The calls that reach everybody who gets alerts from these jobs: one mail, and each different hook
    /// once.
    pub(super) fn calls_for_all(&self, jobs: &[Arc<Job>]) -> Vec<(Job, Call)> {
        let mut senders = Vec::new();

        let mailing = jobs.iter().filter(|job| !job.mail_to.is_empty());
        if let Some(first) = mailing.clone().min_by_key(|job| Hook::Mailer.check(job).is_err()) {
            let mut sender = Job { on_alert: None, ..Job::clone(first) };
            mailing.for_each(|job| sender.mail_to.add(&job.mail_to));
            senders.push(sender);
        }

        for job in jobs.iter().filter(|job| job.on_alert.is_some()) {
            if senders.iter().all(|sender| sender.on_alert != job.on_alert) {
                senders.push(Job { mail_to: Recipients::default(), ..Job::clone(job) });
            }
        }

        senders
            .into_iter()
            .filter_map(|sender| self.calls(&sender, &[]).pop().map(|call| (sender, call)))
            .collect()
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
