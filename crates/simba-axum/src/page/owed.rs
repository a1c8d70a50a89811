//! The times that a job owes, with the buttons that repair, mark or clear them.

use std::time::Duration;

use simba::{
    clock::{BootClock, Clock},
    schedule::{OwedTime, cleared_repair_template, command_line, repair_template},
};

use super::{Html, layout::Page};
use crate::{
    dialog::{Dialog, caution, is_running},
    overview::{JobState, show},
    view::{RANGE_COMMANDS, instant},
};

/// How long the page shows the outcome of a range.
const OUTCOME_SHOWN: Duration = Duration::from_secs(3_600);

const NEEDS_LEADER: &str = " disabled title='The job has no leader to run it.'";

impl Page<'_> {
    pub(super) fn owed(&self, html: &mut Html, job: &JobState) {
        self.range_progress(html, job);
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
        if job.to_settle() > 1 || list.cut_until.is_some() {
            self.range_buttons(html, job);
        }
        html.table(
            "owed",
            &["Scheduled", "Outcome", if self.has_actions { "Actions" } else { "To repair it" }],
        );
        for (at, time) in list.rows.iter().enumerate() {
            self.owed_row(html, job, time, (job.owed..job.to_settle()).contains(&at));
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

    fn range_progress(&self, html: &mut Html, job: &JobState) {
        let Some(progress) = self.app.ranges.lock().get(&job.name).cloned() else { return };
        let age = BootClock.now().saturating_since(progress.at);
        if progress.state == "running" || age < OUTCOME_SHOWN {
            html.raw("<p id='range'").attribute("class", progress.state).element(">", progress.text, ". ");
            html.element("<small>", show(age), " ago</small></p>");
        }
    }

    /// The script asks for their dialogs, which depend on the end of the range.
    fn range_buttons(&self, html: &mut Html, job: &JobState) {
        if !self.has_actions {
            let [repair, mark] = RANGE_COMMANDS.map(|words| command_line(&job.name, words));
            html.element("<p class='commands'><code>", repair, "</code> ").element(
                "<code>",
                mark,
                "</code></p>",
            );
            return;
        }

        html.raw("<p class='buttons'>");
        // Otherwise the repair of the newest run supersedes the others.
        if !job.owed_summary.is_latest_only {
            html.button("repair-range", &job.name, None);
            html.raw(if job.leader.is_none() { NEEDS_LEADER } else { "" }).raw(">Repair all</button>");
        }
        html.button("mark-range", &job.name, None).raw(">Mark all done</button></p>");
    }

    fn owed_row(&self, html: &mut Html, job: &JobState, time: &OwedTime, is_cleared: bool) {
        html.row(format_args!("owed-{}", time.scheduled.as_millis())).text(job.exact_time(time.scheduled));
        html.cell("outcome").raw("<b").attribute("class", time.state());
        html.element(
            ">",
            time.state().replace('_', " "),
            if time.is_manual { ", repair</b>" } else { "</b>" },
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
    html.button("run", &job.name, None).dialog(&Dialog::of_manual_run(job));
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
    html.raw(if job.leader.is_none() { NEEDS_LEADER } else { "" })
}

fn button<'a>(
    html: &'a mut Html,
    action: &'static str,
    job: &JobState,
    time: &OwedTime,
    is_cleared: bool,
) -> &'a mut Html {
    html.button(action, &job.name, Some(time.scheduled)).dialog(&Dialog::of_owed(job, time, is_cleared));
    html.raw(if is_running(time) { " disabled" } else { "" })
}
