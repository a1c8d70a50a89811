//! Requests to run a job for a past time.
//!
//! The register of `trigger_register.rs` has no room for the time, so these requests are a list in a record,
//! which each side changes with compare-and-set. They pass through the same stages: the leader takes a
//! request before it runs it, so it runs at most once.
//!
//! Repairs are a second such list.

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, LeaseName, PlannedInstant, Record, RecordKind};
use simba_core::schedule::RunEnd;

use super::repair::{Refusal, RepairPrecondition};
use crate::{
    client::{Inspector, Simba},
    error::Error,
};

const BACKFILL: RecordKind = RecordKind::new("backfill");
const REPAIR: RecordKind = RecordKind::new("repair");

/// The leader ignores an older request of either kind: whoever asked has gone. It allows for a few missed
/// renewals of the request, and for clocks that differ by a minute.
pub(crate) const EXPIRY_SECONDS: u64 = 120;

/// This many requests that do not wait any more are kept, so that each sender can read its result.
const KEPT: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BackfillState {
    /// The sender was still there at this time, in seconds since 1970.
    Waiting(u64),
    /// The term with this token runs it, or is about to.
    Taken(FencingToken),
    Withdrawn,
    /// With the [number of its end](simba_core::schedule::RunEnd::to_number).
    Ended(u64),
    /// Only for a repair.
    Refused(Refusal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Backfill {
    /// Random.
    pub(crate) id: u64,
    #[serde(rename = "scheduled_ms")]
    pub(crate) scheduled: PlannedInstant,
    /// Set if the time must run only while it is owed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) repair: Option<RepairPrecondition>,
}

impl Backfill {
    const fn kind(self) -> RecordKind {
        if self.repair.is_some() { REPAIR } else { BACKFILL }
    }
}

type List = Vec<(Backfill, BackfillState)>;

/// The requests for one schedule.
#[derive(Clone, Debug)]
pub(crate) struct Backfills {
    client: Simba,
    schedule: LeaseName,
}

impl Backfills {
    pub(crate) fn new(client: &Simba, schedule: &LeaseName) -> Self {
        Self { client: client.clone(), schedule: schedule.clone() }
    }

    /// The waiting request with the earliest scheduled time.
    pub(crate) async fn next(&self) -> Result<Option<Backfill>, Error> {
        let open = self.all().await?.0.into_iter().filter(|(_, stage)| self.is_open(*stage));
        Ok(open.map(|(request, _)| request).min_by_key(|request| request.scheduled))
    }

    pub(crate) async fn all(&self) -> Result<RequestList, Error> {
        RequestList::read(&self.client.inspect_unchecked(), &self.schedule).await
    }

    pub(crate) async fn stage(&self, request: Backfill) -> Result<Option<BackfillState>, Error> {
        let list = read(&self.client.inspect_unchecked(), request.kind(), &self.schedule).await?;
        Ok(stage_in(&list, request))
    }

    /// Moves a request on if it still waits, and returns its stage then. It can be repeated after a lost
    /// reply.
    pub(crate) async fn change_waiting(
        &self,
        request: Backfill,
        next: BackfillState,
    ) -> Result<Option<BackfillState>, Error> {
        self.change(request, next, |stage| matches!(stage, Some(BackfillState::Waiting(_)))).await
    }

    /// Adds a request, or records its end.
    pub(crate) async fn set(&self, request: Backfill, next: BackfillState) -> Result<(), Error> {
        // A write whose reply was lost may be repeated, and must not revive a request that has been taken
        // since.
        let before = self.stage(request).await?;
        self.change(request, next, |stage| stage == before).await.map(drop)
    }

    async fn change(
        &self,
        request: Backfill,
        next: BackfillState,
        applies: impl Fn(Option<BackfillState>) -> bool,
    ) -> Result<Option<BackfillState>, Error> {
        let change = |found: Option<&Record>| {
            let mut list = parse(found);
            if !applies(stage_in(&list, request)) {
                return None;
            }

            list.retain(|(known, _)| known.id != request.id);
            list.insert(0, (request, next));
            if request.repair.is_some() && matches!(next, BackfillState::Taken(_)) {
                refuse_waiting(&mut list, request.scheduled);
            }

            // The newest request that was taken may still be running.
            let running = list.iter().copied().find(|(_, stage)| matches!(stage, BackfillState::Taken(_)));
            let (mut kept, closed): (List, List) =
                list.into_iter().partition(|entry| self.is_open(entry.1) || Some(*entry) == running);
            kept.extend(closed.into_iter().take(KEPT));
            serde_json::to_string(&kept).ok()
        };

        let record = self
            .client
            .inspect_unchecked()
            .update_record(request.kind(), &self.schedule, None, change)
            .await?;
        Ok(stage_in(&parse(record.as_ref()), request))
    }

    fn is_open(&self, stage: BackfillState) -> bool {
        is_open(stage, self.client.shared().clock.wall())
    }
}

/// The recent requests of both kinds.
pub(crate) struct RequestList(List);

impl RequestList {
    pub(crate) async fn read(store: &Inspector, schedule: &LeaseName) -> Result<Self, Error> {
        let mut list = read(store, BACKFILL, schedule).await?;
        list.extend(read(store, REPAIR, schedule).await?);
        Ok(Self(list))
    }

    /// Whether a request waits that runs this time even if it has succeeded.
    pub(crate) fn is_forced(&self, time: PlannedInstant, now: PlannedInstant) -> bool {
        self.of(time).any(|(request, stage)| request.repair.is_none() && is_open(*stage, now))
    }

    /// Whether this term has taken a repair of this time. The history may not show its run yet.
    pub(crate) fn is_repairing(&self, time: PlannedInstant, term: Option<FencingToken>) -> bool {
        let Some(term) = term else { return false };
        self.of(time).any(|(request, stage)| request.repair.is_some() && *stage == BackfillState::Taken(term))
    }

    pub(crate) fn has_succeeded(&self, time: PlannedInstant) -> bool {
        self.of(time).any(|(_, stage)| *stage == BackfillState::Ended(RunEnd::Succeeded.to_number()))
    }

    fn of(&self, time: PlannedInstant) -> impl Iterator<Item = &(Backfill, BackfillState)> {
        self.0.iter().filter(move |(request, _)| request.scheduled == time)
    }
}

/// The write that takes a repair refuses the others for its time. The next leader would run one of them if
/// this one died before the history had the attempt.
fn refuse_waiting(list: &mut List, time: PlannedInstant) {
    for (request, stage) in list {
        if request.scheduled == time && matches!(stage, BackfillState::Waiting(_)) {
            *stage = BackfillState::Refused(Refusal::Running);
        }
    }
}

async fn read(store: &Inspector, kind: RecordKind, schedule: &LeaseName) -> Result<List, Error> {
    Ok(parse(store.record(kind, schedule).await?.as_ref()))
}

fn is_open(stage: BackfillState, now: PlannedInstant) -> bool {
    let now = now.as_millis() / 1_000;
    matches!(stage, BackfillState::Waiting(asked_at) if now.saturating_sub(asked_at) <= EXPIRY_SECONDS)
}

/// A list that cannot be read starts again.
fn parse(record: Option<&Record>) -> List {
    record.and_then(|record| serde_json::from_str(&record.text).ok()).unwrap_or_default()
}

/// Only the id identifies a request, because an older version drops the fields that it does not know.
fn stage_in(list: &List, request: Backfill) -> Option<BackfillState> {
    list.iter().find(|(known, _)| known.id == request.id).map(|(_, stage)| *stage)
}
