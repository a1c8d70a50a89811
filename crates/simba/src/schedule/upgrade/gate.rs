//! Keeps a node from competing for a job that an old node may still want.
//!
//! Each schedule's election starts behind a closed gate, where it joins no queue and attracts no move. The
//! gate opens after a read of the records, unless the job needs a conversion. One task per client then
//! watches the leases of all such jobs, until each is [quiet](super::quiet) or another node has converted it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use futures_util::future::{join_all, try_join_all};
use simba_backend::{Effect, Failure, FailureKind, LeaseName, LeaseRecord, PlannedInstant, Roughly};
use simba_core::SessionStatus;

use super::{
    has_old_jobs, needs_conversion,
    quiet::{Holder, Quiet, Sighting},
    read_unless_sealed,
};
use crate::{
    client::Simba,
    driver::{Event, Shared},
    election::Contender,
    error::Error,
    runtime::wait::lock,
    schedule::{
        record::{Found, JobRecord},
        started::StartedSchedule,
    },
};

/// More leases than this are listed, instead of being read one by one.
const SINGLE_READS: usize = 8;

/// The jobs of one client that need a conversion.
#[derive(Default)]
struct Waiting(Mutex<State>);

#[derive(Default)]
struct State {
    jobs: BTreeMap<LeaseName, OldJob>,
    has_task: bool,
}

struct OldJob {
    contender: Arc<Contender>,
    record: JobRecord,
    quiet: Quiet,
}

fn set_open(contender: &Contender, is_open: bool) {
    contender.send_command(move |engine, now, id| engine.set_gate(now, id, is_open));
}

/// Opens the gate of a schedule that has just started, as soon as that is safe.
pub(in crate::schedule) fn admit(client: &Simba, record: &JobRecord, contender: &Arc<Contender>) {
    let (client, record, contender) = (client.clone(), record.clone(), Arc::clone(contender));
    let shared = Arc::clone(client.shared());
    let over = contender.over.clone();

    let decide = async move {
        let started_at = client.shared().clock.wall();
        let mut session = client.shared().session.subscribe();
        drop(session.wait_for(|session| session.status == SessionStatus::Live).await.map(drop));

        // If the records cannot be read, the node must compete, to report that as a leader.
        if Box::pin(is_old(client.shared(), &record)).await.unwrap_or(false) {
            wait(&client, record, contender, started_at);
        } else {
            set_open(&contender, true);
        }
    };
    shared.spawn(async move { over.run_until_cancelled(decide).await.unwrap_or_default() });
}

async fn is_old(shared: &Shared, record: &JobRecord) -> Result<bool, Error> {
    if !has_old_jobs(shared).await? {
        return Ok(false);
    }

    if let Found::Foreign(_) = record.read().await? {
        return Ok(false);
    }

    match read_unless_sealed(shared, record).await? {
        Some(old) => needs_conversion(record, &old).await,
        None => Ok(false),
    }
}

/// Returns since when a leader has waited for the old nodes. One that has not waited steps down to do that.
pub(super) fn pass(client: &Simba, record: &JobRecord) -> Result<PlannedInstant, Error> {
    let shared = client.shared();
    let name = record.name();
    let waited =
        lock(&shared.extension::<Waiting>().0).jobs.get(name).and_then(|job| job.quiet.proved_since());
    if let Some(since) = waited {
        return Ok(since);
    }

    if let Some(contender) =
        StartedSchedule::find(shared, name).and_then(|job| job.context.contender.get().cloned())
    {
        set_open(&contender, false);
        wait(client, record.clone(), contender, shared.clock.wall());
    }
    let text = format!("an earlier release of Simba has led the job \"{name}\", and may still want it");
    Err(Failure::new(FailureKind::Busy, Effect::None, text).into())
}

fn wait(client: &Simba, record: JobRecord, contender: Arc<Contender>, since: PlannedInstant) {
    let shared = client.shared();
    let name = record.name().clone();
    let waiting = shared.extension::<Waiting>();

    let mut state = lock(&waiting.0);
    if state.jobs.get(&name).is_some_and(|known| Arc::ptr_eq(&known.contender, &contender)) {
        return;
    }
    state.jobs.insert(name.clone(), OldJob { contender, record, quiet: Quiet::new(since) });
    if !std::mem::replace(&mut state.has_task, true) {
        shared.spawn(Arc::clone(&waiting).watch(client.clone()));
    }
    drop(state);

    let what = format!(
        "an earlier release of Simba has this job; taking it over once no node has led it for {}",
        Roughly(shared.timing.lease())
    );
    shared.events.publish(Event::RunWaits { name, planned: None, what: what.into() });
}

impl Waiting {
    /// Runs until no job waits.
    async fn watch(self: Arc<Self>, client: Simba) {
        let shared = client.shared();
        let interval = (shared.timing.renew() / 2).max(shared.store.profile.min_poll_interval);

        // The jobs that start together share their first read.
        let mut pause = interval / 20;
        loop {
            shared.sleep_on_clock(pause).await;
            let records = {
                let mut state = lock(&self.0);
                state.jobs.retain(|_, job| !job.contender.over.is_cancelled() && shared.check().is_ok());
                state.has_task = !state.jobs.is_empty();
                Vec::from_iter(state.jobs.values().map(|job| job.record.clone()))
            };
            if records.is_empty() {
                return;
            }

            self.observe(&client, &records).await;
            join_all(records.iter().map(|record| self.open_if_converted(record))).await;

            let now = shared.clock.now();
            let due =
                lock(&self.0).jobs.values().filter_map(|job| job.quiet.due(shared.timing.lease())).min();
            pause = due.map_or(interval, |due| due.saturating_since(now).clamp(interval / 20, interval));
        }
    }

    /// Reads the leases, and opens or closes the gates.
    async fn observe(&self, client: &Simba, records: &[JobRecord]) {
        let shared = client.shared();
        let asked_at = shared.clock.now();
        let wall = shared.clock.wall();
        let leases = read_leases(client, records).await;

        let answered_at = shared.clock.now();
        let restart_wait = shared.store.restart_wait(asked_at).map(|(left, _)| asked_at.saturating_add(left));
        let disturbed_until = shared.renewals.outage_until().max(restart_wait);
        let own = client.session().id;

        let mut state = lock(&self.0);
        for name in records.iter().map(JobRecord::name) {
            let Some(job) = state.jobs.get_mut(name) else { continue };
            let was_open = job.quiet.proved_since().is_some();

            match leases.as_ref().map(|leases| leases.get(name)) {
                Ok(lease) => {
                    let holder = match lease.and_then(|lease| lease.held.as_ref()) {
                        None => Holder::Nobody,
                        Some(held) if Some(held.session) == own => Holder::ThisNode,
                        Some(_) => Holder::Another,
                    };
                    let token = lease.map(|lease| lease.token);
                    let seen = Sighting { holder, token, asked_at, answered_at, disturbed_until, wall };
                    job.quiet.observe(seen, shared.timing.lease());
                }
                // A conversion in progress continues.
                Err(_) if job.contender.leadership().is_leader() => {}
                Err(_) => job.quiet = Quiet::new(wall),
            }

            let is_open = job.quiet.proved_since().is_some();
            if is_open != was_open {
                set_open(&job.contender, is_open);
            }
        }
    }

    /// A failed read is repeated in the next round. The session reports an outage.
    async fn open_if_converted(&self, record: &JobRecord) {
        let is_ready = match record.read().await {
            Ok(Found::Job(job)) => !job.is_converting,
            Ok(Found::Foreign(_)) => true,
            Ok(Found::Missing | Found::Damaged(_)) | Err(_) => false,
        };

        if is_ready && let Some(job) = lock(&self.0).jobs.remove(record.name()) {
            set_open(&job.contender, true);
        }
    }
}

/// `records` are sorted by name.
async fn read_leases(
    client: &Simba,
    records: &[JobRecord],
) -> Result<BTreeMap<LeaseName, LeaseRecord>, Error> {
    let store = client.inspect_unchecked();
    let leases = match records {
        [first, .., last] if records.len() > SINGLE_READS => {
            let (first, last) = (first.name().as_str(), last.name().as_str());
            let shared = first.bytes().zip(last.bytes()).take_while(|(one, other)| one == other).count();
            store.leases(&first[..first.floor_char_boundary(shared)]).await?
        }
        _ => {
            let leases = try_join_all(records.iter().map(|record| store.who(record.name().as_str()))).await?;
            leases.into_iter().flatten().collect()
        }
    };
    Ok(leases.into_iter().map(|lease| (lease.name.clone(), lease)).collect())
}
