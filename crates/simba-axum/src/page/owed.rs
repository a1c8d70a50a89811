//! The times that a job owes, with the buttons that settle them.

use simba::schedule::{OwedTime, RunOutcome};

use super::{Html, layout::Page};
use crate::{overview::JobState, view::instant};

impl Page<'_> {
    pub(super) fn owed(&self, html: &mut Html, job: &JobState) {
        let list = &job.owed_summary;
        if list.rows.is_empty() && list.cut_until.is_none() {
            return;
        }

        html.section("owed", "Owed times", job.owed);
        html.table("owed", &["Scheduled", "Outcome", if self.has_actions { "Actions" } else { "To run it" }]);
        for (at, time) in list.rows.iter().enumerate() {
            self.owed_row(html, job, time, caution(time, at >= job.owed));
        }
        html.raw("</table>");

        if list.omitted_rows > 0 {
            html.element("<p class='none'>and ", list.omitted_rows, " more in ");
            html.element("<code>simba history ", &job.name, " --owed</code></p>");
        }
        if let Some(until) = list.cut_until {
            html.element(
                "<p class='none'>This list is cut: times up to ",
                job.time(until),
                " may be missing.</p>",
            );
        }
        html.raw("</section>");
    }

    fn owed_row(&self, html: &mut Html, job: &JobState, time: &OwedTime, caution: &str) {
        let shown = job.exact_time(time.scheduled);
        let at = instant(time.scheduled);

        html.row(format_args!("owed-{}", time.scheduled.as_millis())).text(&shown);
        html.cell("outcome").raw("<b").attribute("class", time.state());
        html.element(
            ">",
            time.state().replace('_', " "),
            if time.is_manual { ", manual</b>" } else { "</b>" },
        );
        html.element("<small>", caution, "</small>");

        if !self.has_actions {
            let command = format!("simba trigger {} --at {at} --owed --wait", job.name);
            html.cell("commands").element("<code>", command, "</code>");
            return;
        }

        html.cell("buttons");
        for (action, label) in [("repair", "Run for this time"), ("mark-done", "Mark done")] {
            html.button(action, &job.name).attribute("data-at", &at);
            html.attribute("data-note", format_args!("Scheduled for {shown}. {caution}"));
            html.element(if is_running(time) { " disabled>" } else { ">" }, label, "</button>");
        }
    }
}

fn is_running(time: &OwedTime) -> bool {
    time.outcome == Some(RunOutcome::Running)
}

/// What an operator must know before running this time.
fn caution(time: &OwedTime, is_cleared: bool) -> &'static str {
    if is_running(time) {
        ""
    } else if is_cleared {
        "It was followed by a manual run, which may have done its work."
    } else if time.is_uncertain {
        "The job has changed, so check whether this time should run."
    } else if time.had_started() {
        "It had started, so check whether its work was done."
    } else {
        ""
    }
}
