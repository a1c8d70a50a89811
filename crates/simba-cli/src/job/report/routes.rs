//! A job's routes: its `mail_to`, and its `on_alert` with all that the hook inherits from the job.

use std::{collections::BTreeMap, sync::Arc};

use simba::schedule::alerts::{Route, node_routes};

use super::hook::Hook;
use crate::{job::Job, output::shorten::list};

/// From so many routes with one command on, `--check` suspects that they reach the same people.
const MANY_ROUTES: usize = 4;

pub(super) fn of(job: &Job) -> Vec<Route> {
    let mut routes = Vec::with_capacity(2);
    if !job.mail_to.is_empty() {
        routes.push(Route::new(Hook::Mailer.key(), "sendmail", job.mail_to.as_set()));
    }
    if let Some(command) = &job.on_alert {
        let inherited = job.launch().map(|launch| (&launch.user, &launch.directory, &launch.env));
        routes.push(Route::new(Hook::OnAlert.key(), command, inherited));
    }
    routes
}

pub(super) fn hook(route: Route) -> Hook {
    if route.name == Hook::Mailer.key() { Hook::Mailer } else { Hook::OnAlert }
}

/// Chooses the job whose settings deliver a node's alert on a route that these jobs share. They may differ in
/// where they look for the mailer.
pub(super) fn sender(route: Route, jobs: impl IntoIterator<Item = Arc<Job>>) -> Option<Arc<Job>> {
    let mut jobs = jobs.into_iter().peekable();
    let first = jobs.peek().cloned();
    jobs.find(|job| hook(route) != Hook::Mailer || Hook::Mailer.check(job).is_ok()).or(first)
}

/// The routes of a node with these jobs, each with its [`sender`].
pub(super) fn of_node<'a>(jobs: impl IntoIterator<Item = &'a Arc<Job>>) -> Vec<(Route, Arc<Job>)> {
    let routes = jobs.into_iter().flat_map(|job| of(job).into_iter().map(|route| (route, Arc::clone(job))));
    node_routes(routes).into_iter().filter_map(|(route, jobs)| Some((route, sender(route, jobs)?))).collect()
}

/// The routes of `store_down` and `store_up`.
pub(super) fn of_store_alerts<'a>(jobs: impl IntoIterator<Item = &'a Arc<Job>>) -> Vec<(Route, Arc<Job>)> {
    of_node(jobs.into_iter().filter(|job| job.enabled && job.store_alerts))
}

/// Warns if an outage would alert nobody, or call one hook many times.
pub(crate) fn outage_warnings<'a>(mut jobs: impl Iterator<Item = &'a Arc<Job>> + Clone) -> Vec<String> {
    let routes = of_store_alerts(jobs.clone());
    if routes.is_empty() && jobs.any(|job| job.enabled && job.has_alerts()) {
        let text = "nobody is alerted if the store fails; set store_alerts = true in an enabled job that has \
                    on_alert or mail_to";
        return vec![text.to_owned()];
    }

    let mut by_command: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for (_, job) in routes.iter().filter(|(route, _)| hook(*route) == Hook::OnAlert) {
        by_command.entry(&job.on_alert).or_default().push(job.name.to_string());
    }

    let advise = |mut names: Vec<String>| {
        names.sort_unstable();
        format!(
            "an outage of the store calls one on_alert command {} times, because its jobs differ in env, user or \
             directory ({}); where several reach the same people, set store_alerts = false in all but one",
            names.len(),
            list(&names)
        )
    };
    by_command.into_values().filter(|names| names.len() >= MANY_ROUTES).map(advise).collect()
}
