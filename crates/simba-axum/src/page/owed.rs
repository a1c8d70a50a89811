//! The times that a job owes, with the buttons that repair, mark or clear them.

use simba::schedule::{OwedTime, RunOutcome, cleared_repair_template, repair_template};

use super::{Html, layout::Page};
use crate::{overview::JobState, seen, view::instant};

const NEEDS_LEADER: &str = " disabled title='The job has no leader to run it.'";

impl Page<'_> {
    pub(super) fn owed(&self, html: &mut Html, job: &JobState) {
        let list = &job.owed_summary;
        if list.rows.is_empty() && list.cut_until.is_none() {
            return;
        }

        let others = [(list.pending, "waiting or running"), (list.cleared, "cleared")];
        let others =
            others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!(", {count} {what}"));
        match others.collect::<String>().as_str() {
            "" => html.section("owed", "Owed runs", job.owed),
            others => html.section("owed", "Owed runs", format!("{} to repair{others}", job.owed)),
        };
        html.table(
            "owed",
            &["Scheduled", "Outcome", if self.has_actions { "Actions" } else { "To repair it" }],
        );
        for (at, time) in list.rows.iter().enumerate() {
            self.owed_row(html, job, time, at >= job.owed + list.pending);
        }
        html.raw("</table>");

        if list.omitted_rows > 0 {
            html.element("<p class='none'>and ", list.omitted_rows, " more in ");
            html.element("<code>simba history ", &job.name, " --owed</code></p>");
        }
        if let Some(until) = list.cut_until {
            html.element(
                "<p class='none'>This list is cut: runs up to ",
                job.time(until),
                " may be missing.</p>",
            );
        }
        html.raw("</section>");

        if self.has_actions && job.owed > 0 {
            let effect = if list.is_latest_only { "supersedes all owed runs" } else { "repairs no owed run" };
            run_button(html.section("trigger", "Manual run", effect), job);
            html.raw("</section>");
        }
    }

    fn owed_row(&self, html: &mut Html, job: &JobState, time: &OwedTime, is_cleared: bool) {
        html.row(format_args!("owed-{}", time.scheduled.as_millis())).text(job.exact_time(time.scheduled));
        html.cell("outcome").raw("<b").attribute("class", time.state());
        html.element(
            ">",
            time.state().replace('_', " "),
            if time.is_manual { ", manual</b>" } else { "</b>" },
        );
        html.element("<small>", caution(time, is_cleared), "</small>");

        if !time.needs_repair {
            html.cell("none").raw(if is_running(time) {
                "in progress"
            } else {
                "waits for the leader to run or skip it"
            });
            return;
        }
        if !self.has_actions {
            let template = if is_cleared { cleared_repair_template } else { repair_template };
            let command = template(job.name.as_str(), &instant(time.scheduled));
            html.cell("commands").element("<code>", command, "</code>");
            return;
        }

        repair_button(html.cell("buttons"), job, time, is_cleared).raw(">Repair</button>");
        button(html, "mark-done", job, time, is_cleared).raw(">Mark done</button>");
    }
}

/// A manual run clears the owed ones without doing their work, so this button always follows their repair.
pub(super) fn run_button(html: &mut Html, job: &JobState) {
    html.button("run", &job.name, None).attribute("data-seen", seen::of_job(job));
    html.attribute("data-pause", job.pause_warning.as_deref().unwrap_or_default());
    if job.owed > 0 {
        let times = &job.owed_summary.in_words;
        let effect = if job.owed_summary.is_latest_only {
            "supersedes these owed runs, because only the latest run counts"
        } else {
            "clears these owed runs without repairing them"
        };
        html.attribute("data-note", format_args!("A success {effect}: {times}."));
    }
    if job.leader.is_none() {
        html.raw(NEEDS_LEADER);
    } else if job.status.is_running {
        html.raw(" disabled title='A run is in progress.'");
    }
    html.raw(">Run now</button>");
}

/// Opens the tag of the button. Only somebody who has seen that a time is cleared may run it anyway.
pub(super) fn repair_button<'a>(
    html: &'a mut Html,
    job: &JobState,
    time: &OwedTime,
    is_cleared: bool,
) -> &'a mut Html {
    button(html, "repair", job, time, is_cleared).attribute("data-unless-cleared", !is_cleared);
    html.raw(if job.leader.is_none() { NEEDS_LEADER } else { "" });
    html.attribute("data-pause", job.pause_warning.as_deref().unwrap_or_default())
}

fn button<'a>(
    html: &'a mut Html,
    action: &'static str,
    job: &JobState,
    time: &OwedTime,
    is_cleared: bool,
) -> &'a mut Html {
    let shown = job.exact_time(time.scheduled);
    let state = time.state().replace('_', " ");

    html.button(action, &job.name, Some(time.scheduled)).attribute("data-seen", seen::of_run(time));
    html.attribute(
        "data-note",
        format_args!("Scheduled for {shown}: {state}. {}", caution(time, is_cleared)),
    );
    html.raw(if is_running(time) { " disabled" } else { "" })
}

fn is_running(time: &OwedTime) -> bool {
    time.outcome == Some(RunOutcome::Running)
}

/// What an operator must know before running this time.
fn caution(time: &OwedTime, is_cleared: bool) -> &'static str {
    if is_running(time) || !time.needs_repair {
        ""
    } else if is_cleared {
        "It was cleared by a manual run, which may have done its work."
    } else if time.is_uncertain && time.had_started() {
        "It is uncertain: it may have finished, so check whether its work was done."
    } else if time.is_uncertain {
        "The job has changed, so check whether another run has done its work."
    } else if time.had_started() {
        "It had started, so check whether its work was done."
    } else {
        ""
    }
}
