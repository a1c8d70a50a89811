//! A job's routes: its `mail_to`, and its `on_alert` with all that the hook inherits from the job.

use std::sync::Arc;

use simba::schedule::alerts::{Route, node_routes};

use super::hook::Hook;
use crate::job::Job;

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
