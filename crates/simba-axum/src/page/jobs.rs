//! The schedules: a table of all, and the detail view of one.

use simba::{
    backend::Roughly,
    schedule::{History, Run, State},
};

use super::{
    Html,
    layout::Page,
    owed::{repair_button, run_button},
};
use crate::{
    dialog::Dialog,
    overview::{Fleet, JobState, show},
    view::{instant, outcome_in_words, without_escapes},
};

/// Shown instead of `ok` until the first run.
const NOT_RUN: &str = "not_run_yet";

/// The filter for the jobs with runs to repair or mark as done, in any state.
const OWING: &str = "owing";

/// A semaphore or `max_running` can have many runs ahead of a job.
const MAX_BLOCKERS: usize = 5;

/// A row with all its runs has about 2 kB, and the script fetches the page every two seconds.
const JOBS_PER_PAGE: usize = 50;

impl Page<'_> {
    pub(super) fn jobs(&self, html: &mut Html, fleet: &Fleet) {
        if fleet.jobs.is_empty() {
            return;
        }

        html.section("jobs", "Jobs", fleet.jobs.len());
        let mut jobs = self.selection.matching(&fleet.jobs);
        self.state_filter(html, &jobs);

        jobs.retain(|job| self.selection.state.is_empty() || passes(job, &self.selection.state));
        if jobs.is_empty() {
            html.raw("<p class='none'>No job matches the filter.</p></section>");
            return;
        }

        jobs.sort_by_cached_key(|job| {
            let state = job.status.state;
            (!state.is_problem(), job.problems().is_empty(), state != State::Paused)
        });

        let pages = jobs.len().div_ceil(JOBS_PER_PAGE);
        let page = self.selection.page.clamp(1, pages);

        let heads = ["Name", "State", "Last 20 runs", "Last run", "Next run", "Leader", "Actions"];
        match self.has_actions {
            true => html.table("jobs acts", &heads),
            false => html.table("jobs", &heads[..heads.len() - 1]),
        };

        for job in jobs.into_iter().skip((page - 1) * JOBS_PER_PAGE).take(JOBS_PER_PAGE) {
            html.row(format_args!("job-{}", job.name)).link("job", &job.name);
            html.element("<small>", &job.pattern, "</small>");
            state(html.cell("state"), fleet, job);
            strip(html.cell("runs"), job);
            last_run(html.cell("last"), job);
            next_run(html.cell("next"), job);
            self.process(html.cell("owner"), job.leader.as_ref());
            if self.has_actions {
                html.cell("buttons");
                if let Some(time) = &job.owed_summary.first {
                    repair_button(html, job, time, false).raw(">Repair</button>");
                }
                if job.owed == 0 || job.owed_summary.first.is_some() {
                    run_button(html, job);
                }
                pause_button(html, job);
            }
        }
        html.raw("</table>");

        if pages > 1 {
            self.page_links(html, page, pages);
        }
        html.raw("</section>");
    }

    fn page_links(&self, html: &mut Html, page: usize, pages: usize) {
        html.raw("<nav class='pages' aria-label='Pages of jobs'>");
        html.element("<span>", format_args!("Page {page} of {pages}"), "</span>");

        for (label, target) in [("First", 1), ("Previous", page - 1), ("Next", page + 1), ("Last", pages)] {
            html.raw("<a");
            if target != page && (1..=pages).contains(&target) {
                html.attribute("href", self.selection.link(&self.selection.state, target));
            }
            html.element(">", label, "</a>");
        }
        html.raw("</nav>");
    }

    /// A link for each state that a job has. They work without the script, and in a runbook.
    fn state_filter(&self, html: &mut Html, jobs: &[&JobState]) {
        html.raw("<nav class='states' aria-label='Filter by state'><a class='badge all'");
        html.attribute("href", self.selection.link("", 1));
        html.attribute("aria-current", self.selection.state.is_empty()).element(">all ", jobs.len(), "</a>");
        for state in State::ALL.iter().map(|state| state.as_str()).chain([NOT_RUN, OWING]) {
            let count = jobs.iter().filter(|job| passes(job, state)).count();
            let is_chosen = self.selection.state == state;
            if count > 0 || is_chosen {
                html.raw("<a")
                    .attribute("class", format_args!("{state} badge"))
                    .attribute("aria-current", is_chosen);
                html.attribute("href", self.selection.link(state, 1));
                html.element(">", state.replace('_', " "), " ").element("", count, "</a>");
            }
        }
        html.raw("</nav>");
    }

    pub(super) fn job_view(&self, html: &mut Html, fleet: &Fleet, name: &str) {
        let Some(job) = fleet.job(name) else {
            html.section("job", name, "job");
            html.raw("<p class='none'>The store has no such job. It has never started, or was retired.</p></section>");
            return;
        };

        html.section("job", name, &job.pattern);
        state(html.raw("<dl><div><dt>State<dd>"), fleet, job);
        last_run(html.fact("Last run"), job);
        for (title, time) in
            [("Last success", job.status.last_success), ("Last failure", job.status.last_failure)]
        {
            let is_mark = |run: &Run| run.is_mark() && run.started == time;
            html.fact(title).raw(if time.is_some() && job.runs().iter().any(is_mark) {
                "marked as done "
            } else {
                ""
            });
            match time {
                Some(at) => html.text(show(fleet.since(at))).element(" ago<small>", job.time(at), "</small>"),
                None => html.raw("<span class='none'>none recorded</span>"),
            };
        }
        next_run(html.fact("Next run"), job);
        self.process(html.fact("Leader"), job.leader.as_ref());
        if let Some(address) = fleet.address(&job.name) {
            html.element("<small class='address'>", address, "</small>");
        }

        html.raw("</div></dl>").commands(&["history", "cancel", "pause", "resume"], name);
        if self.has_actions {
            html.raw("<p class='buttons'>");
            if job.owed == 0 {
                run_button(html, job);
            }
            pause_button(html, job);
            if let Some(run) = job.running() {
                html.button("cancel", name, Some(run.scheduled));
                if let Some(started) = run.started
                    && !run.awaits_retry()
                {
                    html.attribute("data-started", instant(started));
                }
                html.dialog(&Dialog::of_cancel(job, run.scheduled)).raw(">Cancel</button>");
            }
            html.raw("</p>");
        }
        html.raw("</section>");

        self.owed(html, job);
        if !job.runs().is_empty() {
            self.history(html, job);
        }
        self.terms(html, fleet, name);
    }

    fn history(&self, html: &mut Html, job: &JobState) {
        strip(html.section("history", "Runs", "bar height shows duration"), job);
        html.table("history", &["Scheduled", "Outcome", "Delay", "Duration", "Node", "Token"]);

        for run in job.runs() {
            html.row(format_args!(
                "run-{}-{}-{}",
                run.started.unwrap_or(run.scheduled).as_millis(),
                run.attempt,
                run.manual
            ));
            let time = if run.has_failed() && !run.manual {
                job.exact_time(run.scheduled)
            } else {
                job.time(run.scheduled)
            };
            html.text(time).cell("outcome");
            html.raw("<b");
            // The notice of an action follows its run by these.
            if let Some(started) = run.started.filter(|_| run.manual) {
                html.attribute("data-start", started.as_millis());
                html.attribute("data-for", if run.backfill { instant(run.scheduled) } else { String::new() });
            }
            html.attribute("class", run.outcome.as_str()).element(">", outcome_in_words(run), "</b>");
            if let Some(by) = &run.by {
                html.element("<small>by ", by, "</small>");
            }
            if run.attempt > 1 || run.retried {
                html.element("<small>attempt ", run.attempt, "</small>");
            }
            if run.uncertain {
                html.raw("<small>uncertain</small>");
            }
            if job.record.is_no_longer_owed(run) {
                html.raw("<small>no longer owed</small>");
            }
            if let Some(note) = &run.note {
                html.element("<small>", note, "</small>");
            }

            let late =
                run.started.map(|started| started.as_millis().saturating_sub(run.scheduled.as_millis()));
            html.cell("delay")
                .text(late.map_or_default(|ms| Roughly(std::time::Duration::from_millis(ms)).to_string()));
            html.cell("lasted").text(duration(run)).cell("owner");
            run.node.iter().for_each(|node| self.label(html, node.as_str()));
            html.cell("token").text(run.token);

            let repeats_code =
                |error: &str| run.exit_code.is_some_and(|code| error == format!("ended with code {code}"));
            for text in run.error.iter().filter(|error| !repeats_code(error)).chain(&run.stderr) {
                let text = without_escapes(text).replace("\r\n", "\n").replace('\r', "\n");
                html.cell("output").element("<pre>", text, "</pre>");
            }
            if run.outcome.is_failure()
                && run.stderr.is_none()
                && let Some(node) = &run.node
            {
                html.cell("output").element(
                    "<small>No error output was recorded. Look in the log on ",
                    node,
                    ".</small>",
                );
            }
        }
        html.raw("</table></section>");
    }
}

fn badge(job: &JobState) -> &'static str {
    if job.status.state == State::Ok && job.last.is_none() { NOT_RUN } else { job.status.state.as_str() }
}

fn passes(job: &JobState, filter: &str) -> bool {
    if filter == OWING { job.to_settle() > 0 } else { filter == badge(job) }
}

fn state(html: &mut Html, fleet: &Fleet, job: &JobState) {
    let state = badge(job);
    html.raw("<b").attribute("class", format_args!("badge {state}")).element(
        ">",
        state.replace('_', " "),
        "</b>",
    );
    html.element("<small>", &job.detail, "</small>");

    let blockers = fleet.blockers(job);
    for blocker in blockers.iter().take(MAX_BLOCKERS) {
        html.raw("<small>blocked by ").link("job", &blocker.name).raw("</small>");
    }
    if blockers.is_empty()
        && let Some(lock) = job.record.history.waiting().and_then(|waiting| waiting.lock.as_ref())
    {
        html.raw("<small>blocked by the holder of ").link("lease", lock).raw("</small>");
    }
}

fn duration(run: &Run) -> String {
    run.duration.map_or_default(|duration| Roughly(duration).to_string())
}

/// A bar for each run, the oldest first. A sign repeats what the colour says.
fn strip(html: &mut Html, job: &JobState) {
    let runs = &job.runs()[..job.runs().len().min(History::KEPT)];
    if runs.is_empty() {
        return;
    }
    let longest = runs.iter().filter_map(|run| run.duration).max().unwrap_or_default().as_millis().max(1);
    let failed = runs.iter().filter(|run| run.outcome.is_failure()).count();
    html.raw("<a class='strip'").attribute("href", format_args!("?job={}", job.name));
    html.attribute("aria-label", format_args!("{} runs, {failed} unsuccessful", runs.len())).raw(">");
    for run in runs.iter().rev() {
        let height = run.duration.map_or(4, |duration| duration.as_millis() * 4 / longest);
        let title = format!("{}: {} {}", job.time(run.scheduled), outcome_in_words(run), duration(run));
        let class = if run.is_mark() { "marked" } else { run.outcome.as_str() };
        html.raw("<i").attribute("class", format_args!("{class} h{height}"));
        let is_marked = run.outcome.is_failure();
        html.attribute("title", title.trim_end()).raw(if is_marked { ">\u{d7}</i>" } else { "></i>" });
    }
    html.raw("</a>");
}

fn last_run(html: &mut Html, job: &JobState) {
    match &job.last {
        Some(last) => html.text(&last.result).raw("<small").attribute("title", &last.time).element(
            ">",
            show(last.ago),
            " ago</small>",
        ),
        None => html.raw("<span class='none'>none</span>"),
    };
}

fn next_run(html: &mut Html, job: &JobState) {
    match &job.next {
        Some(next) => html.element("in ", show(next.in_time), "").element("<small>", &next.time, "</small>"),
        None => html.raw("<span class='none'>none</span>"),
    };
}

fn pause_button(html: &mut Html, job: &JobState) {
    let (action, label) =
        if job.active_pause().is_some() { ("resume", "Resume") } else { ("pause", "Pause") };
    html.button(action, &job.name, None).dialog(&Dialog::of_pause(job)).element(">", label, "</button>");
    if job.leader.is_none() {
        html.raw("<small>A run needs a leader.</small>");
    }
}
