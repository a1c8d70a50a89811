//! A started schedule, whose definition can be replaced within a term.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use simba_backend::LeaseName;

use super::{
    plan::{Context, Plan},
    readiness, runner,
    stored::journal::Change,
    watcher::Watcher,
};
use crate::{
    driver::Shared,
    election::{Contender, Flow, Term},
    placement,
    runtime::{executor::Executor, wait::lock},
};

/// The started schedules of one client.
#[derive(Default)]
struct Registry(Mutex<BTreeMap<LeaseName, Weak<StartedSchedule>>>);

pub(super) struct StartedSchedule {
    pub(super) context: Arc<Context>,
    pub(super) is_blocking: bool,
    /// Where the work of an async schedule runs.
    executor: Option<Arc<dyn Executor>>,
    /// The newest definition. An older one may still be finishing its run.
    plan: Mutex<Arc<Plan>>,
    /// As the engine has it.
    progress_timeout: Mutex<Option<Duration>>,
}

impl StartedSchedule {
    pub(super) fn new(context: Context, plan: Plan, is_blocking: bool) -> Arc<Self> {
        Arc::new(Self {
            executor: context.client.executor("run").ok().filter(|_| !is_blocking),
            context: Arc::new(context),
            is_blocking,
            progress_timeout: Mutex::new(plan.options.progress_timeout),
            plan: Mutex::new(Arc::new(plan)),
        })
    }

    pub(super) fn find(shared: &Shared, name: &LeaseName) -> Option<Arc<Self>> {
        lock(&shared.extension::<Registry>().0).get(name)?.upgrade()
    }

    pub(super) fn all(shared: &Shared) -> Vec<Arc<Self>> {
        lock(&shared.extension::<Registry>().0).values().filter_map(Weak::upgrade).collect()
    }

    /// Connects the schedule to its election, which has just started.
    pub(super) fn attach(self: &Arc<Self>, contender: &Arc<Contender>) {
        self.context.contender.get_or_init(|| Arc::clone(contender));
        lock(&contender.shared.extension::<Registry>().0)
            .insert(contender.name.clone(), Arc::downgrade(self));

        // A node that is drained, or sees no leader, may not read the history for a long time.
        self.context.journal.switch_on(self.plan().started_at);
        self.start_watchers(contender, &self.plan());
    }

    /// Starts what a definition needs on standbys too.
    fn start_watchers(&self, contender: &Arc<Contender>, plan: &Plan) {
        Watcher::start(&self.context, contender, plan);
        placement::set_preference(&self.context.client, contender, plan.preference());
        readiness::watch(self.executor.clone(), contender, plan);
    }

    pub(super) fn plan(&self) -> Arc<Plan> {
        Arc::clone(&lock(&self.plan))
    }

    /// Makes the runner of the current definition return before its next attempt. The election then calls
    /// [`lead`](Self::lead) again, in the same term.
    pub(super) fn replace(&self, contender: &Arc<Contender>, plan: Plan) {
        let plan = Arc::new(plan);
        let former = std::mem::replace(&mut *lock(&self.plan), Arc::clone(&plan));
        if !plan.extras.keeps_retries {
            former.ending.cancel();
        }
        former.replaced.cancel();
        self.note_edit(contender, &plan);

        // The new definition may have fixed what failed.
        contender.command(|engine, now, id| engine.withdraw_until(id, now));
        self.start_watchers(contender, &plan);
    }

    /// A run in progress keeps the former definition going, but must not prolong its expression.
    fn note_edit(&self, contender: &Contender, plan: &Plan) {
        let Some(token) = contender.leadership().term().map(Term::token) else { return };
        let journal = &self.context.journal;
        let Some(recorded) = journal.history().plan.filter(|recorded| recorded.token == token) else {
            return;
        };

        let is_edited = recorded.pattern != plan.when.to_string();
        if is_edited != recorded.edited.is_some() && (!is_edited || self.context.runs.is_running()) {
            journal.change(Change::Edits(token, is_edited.then_some(plan.started_at)));
        }

        // Under the former limit, the views and the alerts would take a longer retry for a hung one.
        let limit = plan.time_limit();
        let is_extended = recorded.timeout.is_some_and(|former| limit.is_none_or(|limit| limit > former));
        if is_extended && plan.extras.keeps_retries && self.context.runs.is_running() {
            journal.change(Change::Extends(token, limit));
        }
    }

    /// The leader's work.
    pub(super) async fn lead(self: Arc<Self>, term: Term) -> Flow<()> {
        let plan = self.plan();
        self.context.metrics.set_when(&plan.when);
        self.apply_progress_timeout(&term, plan.options.progress_timeout);

        // Boxed, or each wrapper of the work would reserve room for a copy.
        Box::pin(runner::lead(&self.context, &plan, &term)).await
    }

    fn apply_progress_timeout(&self, term: &Term, timeout: Option<Duration>) {
        let former = std::mem::replace(&mut *lock(&self.progress_timeout), timeout);
        let Some(contender) = self.context.contender.get().filter(|_| former != timeout) else { return };

        // Without a timeout nobody has reported progress, so the term would stall at once.
        term.progress();
        contender.send_command(|engine, _, id| engine.clear_progress_timeout(id));
        if let Some(timeout) = timeout {
            contender.send_command(move |engine, _, id| engine.set_progress_timeout(id, timeout));
        }
    }
}
