//! Runs the hooks and the mailer of one started job, and shows in the views what does not work on this node.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use futures_channel::mpsc;
use simba::{Election, Error, schedule::Warning};
use tokio::sync::{Notify, Semaphore};

use super::{
    hook::{Call, Hook},
    outage::{Outages, Watched},
    outbox::Outbox,
    requirements,
};
use crate::{job::Job, keeper::Node};

/// Limits the reporters that use the store at the same time. A thousand jobs must not delay each other's
/// claims. Their reads share a call.
static STORE_CALLS: Semaphore = Semaphore::const_new(100);

/// How often a job's programs are looked for. That needs no call, and a repair shows within this time.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Reporter {
    pub(super) node: Rc<Node>,
    pub(super) outages: Rc<Outages>,
    pub(super) outbox: Arc<Outbox>,
    pub(super) election: Election,
    /// The latest definition.
    job: RefCell<Arc<Job>>,
    /// The last definition with alerts. One of its runs may end after a reload has removed them.
    watched: RefCell<Option<Watched>>,
    /// The hooks whose last call failed.
    failures: RefCell<BTreeMap<Hook, String>>,
    changed: Notify,
}

impl Reporter {
    pub(crate) fn new(
        node: &Rc<Node>,
        outages: &Rc<Outages>,
        outbox: &Arc<Outbox>,
        election: &Election,
        job: &Arc<Job>,
    ) -> Rc<Self> {
        Rc::new(Self {
            node: Rc::clone(node),
            outages: Rc::clone(outages),
            outbox: Arc::clone(outbox),
            election: election.clone(),
            job: Arc::clone(job).into(),
            failures: RefCell::default(),
            changed: Notify::new(),
            watched: outages.watched(&job.name).into(),
        })
    }

    pub(super) fn watched(&self) -> Option<Watched> {
        let mut watched = self.watched.borrow_mut();
        *watched = self.outages.watched(self.election.name()).or(watched.take());
        watched.clone()
    }

    pub(crate) fn job(&self) -> Arc<Job> {
        Arc::clone(&self.job.borrow())
    }

    pub(crate) fn set_job(&self, job: &Arc<Job>) {
        self.job.replace(Arc::clone(job));
        self.watched();
        self.failures.take();
        self.changed.notify_one();
    }

    pub(super) async fn run_hooks(&self, mut calls: mpsc::UnboundedReceiver<(Arc<Job>, Box<Call>)>) {
        while let Some((job, call)) = self.next(&mut calls).await {
            // Boxed, so that an idle job takes little memory.
            Box::pin(self.call(&job, &call)).await;
        }
    }

    /// Returns `None` once the election has stopped and the queue is empty.
    pub(super) async fn next<T>(&self, queue: &mut mpsc::UnboundedReceiver<T>) -> Option<T> {
        tokio::select! {
            biased;
            next = queue.recv() => next.ok(),
            () = self.election.ended() => {
                self.outbox.mail_interrupted();
                queue.try_recv().ok()
            }
        }
    }

    /// Returns whether the call succeeded.
    pub(super) async fn call(&self, job: &Job, call: &Call) -> bool {
        let failure = call.run(job, &self.node.settings).await.err();

        let mut failures = self.failures.borrow_mut();
        let earlier = match &failure {
            Some(why) => failures.insert(call.hook, why.clone()),
            None => failures.remove(&call.hook),
        };
        if earlier != failure {
            self.changed.notify_one();
        }

        failure.is_none()
    }

    /// Keeps this node's warnings about the job in the store. Never returns.
    pub(super) async fn publish_warnings(&self) {
        // The first write removes those of this node's previous process.
        let mut published = None;
        let mut published_at = self.node.client.now();
        let mut is_routine = false;

        loop {
            // Boxed, so that an idle job takes little memory.
            let warnings = Box::pin(self.warnings(is_routine)).await;
            let age = self.node.client.now().saturating_since(published_at);
            let is_expiring = !warnings.is_empty() && age > Warning::LIFETIME / 3;

            if is_expiring || published.as_ref() != Some(&warnings) {
                published = Box::pin(self.publish(&warnings)).await.then_some(warnings);
                published_at = self.node.client.now();
            }
            is_routine = tokio::time::timeout(RECHECK_INTERVAL, self.changed.notified()).await.is_err();
        }
    }

    async fn warnings(&self, is_routine: bool) -> Vec<String> {
        let mut failures = self.failures.borrow().clone();
        let unmet = requirements::check(self.job(), is_routine).await;
        failures.extend(unmet.hooks);

        let command = unmet.command.map(|why| format!("cannot run: {why}"));
        command.into_iter().chain(failures.iter().map(|(hook, why)| format!("{hook} {why}"))).collect()
    }

    /// Returns false if another attempt may succeed.
    async fn publish(&self, warnings: &[String]) -> bool {
        let _turn = STORE_CALLS.acquire().await;
        let Some(store) = self.outages.alerts.store() else { return false };

        // Boxed, so that the jobs that wait for their turn take little memory.
        let write = store.set_schedule_warnings(self.election.name(), self.node.client.node(), warnings);
        let result = Box::pin(write).await;
        !matches!(result, Err(Error::Store(_)))
    }
}
