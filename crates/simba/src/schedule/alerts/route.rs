//! The ways on which alerts reach people.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

/// How many routes with one command a node's own alert takes. Ten thousand tenants may share a hook.
const MAX_PER_COMMAND: usize = 20;

/// One way on which a job's alerts reach people, such as a hook with its environment. Equal routes of
/// different jobs reach the same people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    /// Tells the routes of one job apart. The store has nothing else, so that hosts may define a route
    /// differently, and a retry takes the repaired one.
    pub name: &'static str,
    command: u64,
    target: u64,
}

impl Route {
    /// `command` delivers the alerts, and `target` is all else that decides who gets them.
    pub fn new(name: &'static str, command: impl Hash, target: impl Hash) -> Self {
        Self { name, command: hash(command), target: hash(target) }
    }

    /// Identifies the route across restarts. An upgrade may change it.
    #[must_use]
    pub fn id(self) -> u64 {
        hash((self.name, self.command, self.target))
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The routes that a node's own alerts take, each with the jobs that have it. If too many share a command,
/// those of the most jobs are chosen.
pub fn node_routes<J>(routes: impl IntoIterator<Item = (Route, J)>) -> BTreeMap<Route, Vec<J>> {
    let mut all: BTreeMap<Route, Vec<J>> = BTreeMap::new();
    for (route, job) in routes {
        all.entry(route).or_default().push(job);
    }

    let mut all: Vec<_> = all.into_iter().collect();
    all.sort_by_key(|(_, jobs)| Reverse(jobs.len()));

    let mut counts = BTreeMap::new();
    all.retain(|(route, _)| {
        let count = counts.entry((route.name, route.command)).or_insert(0);
        *count += 1;
        *count <= MAX_PER_COMMAND
    });
    all.into_iter().collect()
}

#[test]
fn tenants_with_one_hook_crowd_out_neither_a_shared_route_nor_another_command() {
    let shared = Route::new("hook", "notify", "ops");
    let other = Route::new("hook", "page", "ops");
    let tenants = (0..10_000).map(|tenant| (Route::new("hook", "notify", tenant), "tenant"));

    let routes = node_routes(tenants.chain([(shared, "backup"), (shared, "report"), (other, "payroll")]));
    assert_eq!(routes.len(), 21);
    assert_eq!(routes[&shared], ["backup", "report"]);
    assert_eq!(routes[&other], ["payroll"]);
}
