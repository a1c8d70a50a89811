//! A started schedule, whose definition can be replaced within a term.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use simba_backend::LeaseName;

use super::{
    handover::Tenure,
    plan::{Context, Plan},
    readiness, runner,
    upgrade::gate,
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

        // A node that is drained, or sees no leader, may not read the record for a long time.
        self.context.record.switch_on();
        gate::admit(&self.context.client, &self.context.record, contender);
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
        let former = {
            let mut newest = lock(&self.plan);
            lock(&self.context.tenure)
                .iter()
                .for_each(|tenure| tenure.define(plan.definition(&self.context)));
            std::mem::replace(&mut *newest, Arc::clone(&plan))
        };
        former.ending.cancel();
        former.replaced.cancel();
        self.announce_definition();

        // The new definition may have fixed what failed.
        contender.command(|engine, now, id| engine.withdraw_until(id, now));
        self.start_watchers(contender, &plan);
    }

    /// A run in progress keeps the runner of the former definition going, but must prolong neither its
    /// expression nor its retries.
    pub(super) fn announce_definition(&self) {
        let tenure = lock(&self.context.tenure).clone();
        if let Some(tenure) = tenure.filter(|_| self.context.runs.is_running()) {
            tenure.announce();
        }
    }

    /// The leader's work.
    pub(super) async fn lead(self: Arc<Self>, term: Term) -> Flow<()> {
        let Context { tenure, record, runs, .. } = &*self.context;
        let (plan, tenure) = {
            let newest = lock(&self.plan);
            (Arc::clone(&newest), Tenure::of(tenure, record, runs, &term, newest.definition(&self.context)))
        };
        self.apply_progress_timeout(&term, plan.options.progress_timeout);

        // Boxed, or each wrapper of the work would reserve room for a copy.
        Box::pin(runner::lead(&self.context, &plan, &tenure, &term)).await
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
