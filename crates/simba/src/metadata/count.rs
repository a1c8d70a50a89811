//! A count on which all nodes must agree: the partitions of a group, or the slots of a semaphore.
//!
//! # The problem
//! Two members with different counts would work on the same key, each in a partition of its own. A node with
//! too many slots would exceed the limit. Asking the live nodes does not help: after an outage nobody is
//! alive, and a misconfigured node may return first.
//!
//! # The idea
//! The count is the last claim of the fire ledger under a lease, such as `GROUP.m:`. Its number encodes a
//! version and the count, so each change is a higher number. Only the holder of that lease can write it. The
//! first node writes its own count, and only a resize changes it.
//!
//! `register.rs` says what a crash, a delay or a lost reply leaves behind. `group/gate.rs` and
//! [`simba_core::semaphore`] say why a resize is safe.

use simba_backend::{Effect, Failure, FailureKind, LeaseName};
use simba_core::semaphore::Count;

use crate::{
    client::Simba,
    driver::StoredNumber,
    error::Error,
    lock::{LockError, LockTerm},
    metadata::register::{self, RegisterWriteError},
};

/// The bits of the stored number that hold the count.
const BITS: u32 = 20;

pub(crate) fn decode(number: StoredNumber) -> Count {
    let version = number.get() >> BITS;
    let low = number.get() & ((1 << BITS) - 1);
    Count { version, value: u32::try_from(low).unwrap_or(u32::MAX) }
}

async fn read(client: &Simba, name: &LeaseName) -> Result<Option<Count>, Error> {
    Ok(register::read(client, name).await?.map(decode))
}

/// Returns the count under the lease `name`, and records `ours` if there is none. Returns `None` if another
/// task is about to write it.
pub(crate) async fn settle(client: &Simba, name: &str, ours: u32) -> Result<Option<Count>, LockError> {
    let lock = client.lock(name)?.note();
    if let Some(count) = read(client, lock.name()).await? {
        return Ok(Some(count));
    }
    let Some(held) = lock.try_acquire().await? else { return Ok(None) };
    let settled = match read(client, lock.name()).await? {
        Some(count) => Ok(count),
        None => write(client, &held, Count::default(), ours).await,
    };
    held.release().await?;
    settled.map(Some)
}

async fn write(client: &Simba, held: &LockTerm, last: Count, value: u32) -> Result<Count, LockError> {
    client.inspect().raise_new_parts(held.name(), last.value..value).await?;

    let cannot = |why: String| {
        let text = format!("cannot write the count in \"{}\": {why}", held.name());
        LockError::Simba(Failure::new(FailureKind::Unsuitable, Effect::None, text).into())
    };
    let number = StoredNumber::new((last.version + 1) << BITS | u64::from(value));
    let number = number.ok_or_else(|| cannot("it was resized concurrently too many times".to_owned()))?;
    register::write(held, number).await.map_err(|error| match error {
        RegisterWriteError::Refused(claim) => cannot(format!(
            "its record has token {}, but this term has token {}: the store has lost tokens; retry once new tokens exceed the recorded one",
            claim.token,
            held.token()
        )),
        RegisterWriteError::Failed(error) => error,
    })?;
    Ok(decode(number))
}

/// Sets the count under the lease `name`, and returns the one before.
pub(crate) async fn resize(client: &Simba, name: &str, value: u32) -> Result<Option<u32>, LockError> {
    let held = client.lock(name)?.note().acquire().wait(client.timing().lease()).await?;
    let last = read(client, held.name()).await?;
    let had = last.map(|count| count.value);
    if had != Some(value) {
        write(client, &held, last.unwrap_or_default(), value).await?;
    }
    held.release().await?;
    Ok(had)
}
