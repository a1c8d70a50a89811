//! A node: the real engine on the real backend. A witness checks each term as it begins.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{
    Backend, Claimed, Failure, FencingToken, Grant, LeaseName, PlannedInstant, Repeat, SessionId,
};
use simba_core::{Engine, Instant, Output, Reply, Request, StartOptions, Term, Timing};
use simba_observed::{Host, Observed};
use simba_tck::Shortcuts;
use tokio::{
    sync::mpsc,
    task::{JoinHandle, JoinSet},
    time::sleep,
};

use crate::network::Link;

fn now(link: &Link) -> Instant {
    Instant::from_nanos(1).saturating_add(link.now())
}

#[derive(Debug, Default)]
pub(crate) struct Witness {
    last: BTreeMap<LeaseName, (Term, Link)>,
    claims: BTreeMap<(LeaseName, PlannedInstant), FencingToken>,
    pub(crate) terms: BTreeMap<LeaseName, u32>,
    pub(crate) violations: Vec<String>,
}

impl Witness {
    /// The token of the valid term.
    pub(crate) fn leader(&self, name: &LeaseName) -> Option<FencingToken> {
        let (term, link) = self.last.get(name)?;
        term.is_valid(|| now(link)).then(|| term.token())
    }

    fn elected(&mut self, term: Term, link: &Link) {
        let name = term.name().clone();
        let token = term.token();
        if let Some(valid) = self.leader(&name) {
            self.violations.push(format!("two owners of {name}: {valid} and {token}"));
        }
        *self.terms.entry(name.clone()).or_default() += 1;
        if let Some((before, _)) = self.last.insert(name.clone(), (term, link.clone()))
            && before.token() >= token
        {
            self.violations.push(format!("{name} has token {token} after {}", before.token()));
        }
    }
}

pub(crate) enum Order {
    StepDown(LeaseName, Duration),
    /// The engine stands still. Its calls in flight go on.
    Pause(Duration),
    Close,
}

/// Dropping it is a crash.
pub(crate) struct Node {
    pub(crate) link: Link,
    orders: mpsc::UnboundedSender<Order>,
    task: JoinHandle<()>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Node {
    pub(crate) fn start(link: Link, names: &[LeaseName], witness: &Arc<Mutex<Witness>>) -> Self {
        let mut engine = Engine::new(Timing::default(), link.world.below(u64::MAX), now(&link))
            .with_store(&link.backend().profile(), false);
        for name in names {
            engine.start(now(&link), name.clone(), StartOptions::default()).unwrap();
        }
        let (orders, received) = mpsc::unbounded_channel();
        Self { task: tokio::spawn(drive(engine, link.clone(), received, Arc::clone(witness))), link, orders }
    }

    pub(crate) fn order(&self, order: Order) {
        drop(self.orders.send(order));
    }
}

async fn drive(
    mut engine: Engine,
    link: Link,
    mut orders: mpsc::UnboundedReceiver<Order>,
    witness: Arc<Mutex<Witness>>,
) {
    let backend: Observed<Link> = link.backend();
    let mut calls = JoinSet::new();
    let mut claims = JoinSet::new();

    while !engine.is_closed() {
        engine.handle_wakeup(now(&link));
        while let Some(output) = engine.poll_output() {
            match output {
                Output::Call { id, request, patience } => {
                    let backend = backend.clone();
                    calls.spawn(async move { (id, call(&backend, request, patience).await) });
                }
                Output::Elected { term, .. } => {
                    let grant = Grant { name: term.name().clone(), token: term.token() };
                    witness.lock().unwrap().elected(term, &link);
                    if let Some(session) = engine.session().id.filter(|_| !grant.name.is_keyed()) {
                        claims.spawn(claim(backend.clone(), session, grant, Arc::clone(&witness)));
                    }
                }
                _ => {}
            }
        }
        while engine.poll_wait().is_some() {}

        let wait = engine.next_wakeup().map_or(Duration::from_secs(60), |at| at.saturating_since(now(&link)));
        tokio::select! {
            biased;
            Some(order) = orders.recv() => match order {
                Order::StepDown(name, cooldown) => {
                    if let Some(election) = engine.election(&name) {
                        let _ticket = engine.step_down(now(&link), election, cooldown);
                    }
                }
                Order::Pause(time) => sleep(time).await,
                Order::Close => {
                    let _ticket = engine.close(now(&link));
                }
            },
            Some(reply) = calls.join_next() => {
                let (id, result) = reply.unwrap();
                engine.handle_reply(now(&link), id, result);
            }
            () = sleep(link.true_time(wait).max(Duration::from_millis(1))) => {}
        }
    }
}

async fn call(backend: &Observed<Link>, request: Request, limit: Duration) -> Result<Reply, Failure> {
    match request {
        Request::Open { lease } => {
            backend.open(lease, &simba_tck::rig::owner(), limit).await.map(Reply::Opened)
        }
        Request::KeepAlive { session, known } => {
            backend.keep_alive(session, known, limit).await.map(Reply::KeepAlive)
        }
        Request::Acquire { session, names } => {
            backend.try_acquire(session, &names, limit).await.map(Reply::Acquired)
        }
        Request::Release(release) => {
            backend.free(release.session(), release.grants(), limit).await.map(Reply::Released)
        }
        Request::Close { session } => backend.close(session, limit).await.map(|()| Reply::Closed),
    }
}

/// Each term claims the current minute. No minute may be granted to two terms.
async fn claim(backend: Observed<Link>, session: SessionId, grant: Grant, witness: Arc<Mutex<Witness>>) {
    let minute = PlannedInstant::from_millis(backend.store().now().as_secs() / 60).unwrap();
    if backend.claim_time(session, &grant, minute, Repeat::Never, Duration::from_secs(5)).await
        == Ok(Claimed::Granted)
    {
        let mut witness = witness.lock().unwrap();
        if let Some(other) = witness.claims.insert((grant.name.clone(), minute), grant.token) {
            witness
                .violations
                .push(format!("{minute:?} of {} was granted to {other} and {}", grant.name, grant.token));
        }
    }
}
