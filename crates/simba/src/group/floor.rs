//! The token floor of a group that has been resized.
//!
//! # The problem
//! A resource fences the row of a key with the token of the key's partition. After a resize the key belongs
//! to another partition, whose lease has a counter of its own. If that is lower, the row rejects its owner.
//!
//! # What does not help
//! * To raise the tokens in the resize: the old members go on for a while, and win higher ones.
//! * To raise all tokens before a member starts: it may hold a partition already, and on etcd and ZooKeeper
//!   each raise uses up an era, although their next token is high enough anyway.
//!
//! # The idea
//! When a member is [admitted](super::gate), all work under other numbers of partitions is over. So the
//! highest token that the partitions have from then on is at least each token of that work. That is the
//! **floor**, and the gate lets work begin only with a token above it. A member that wins a lower one
//! releases the partition, raises its token, and competes again.
//!
//! The first member writes the floor to a record, with the resize that it belongs to. Later members use that
//! one, so each partition is raised once after a resize, and not after every restart.
//!
//! | a crash or a lost call | leaves behind |
//! |---|---|
//! | before the record is written | nothing: the next member lists the partitions itself |
//! | after some of the raises | low tokens, which their next owners find at the gate |
//! | a write that arrives after the next resize | a record for another resize, which nobody uses |
//! | a raise that arrives when the partition has an owner | no change, or a step-down of an owner with a low token |
//!
//! # Its limits
//! A member that cannot use the record takes a floor of its own. That is as safe, but may cost a raise for
//! each partition that it wins.

use simba_backend::{LeaseName, LeaseRecord, Record, RecordKind};
use simba_core::{
    group::{MOST_PARTITIONS, record_name},
    semaphore::Count,
};

use crate::{client::Inspector, error::Error};

/// Its text is the version of the count, the count, and the floor, with spaces in between.
const FLOOR: RecordKind = RecordKind::new("floor");

/// Returns the floor; 0 if every token is high enough. Call it only for a member that has read `count`, and
/// has then found no member with another one.
pub(super) async fn find(inspector: &Inspector, group: &str, count: Count) -> Result<u64, Error> {
    let was_resized = count.version > 1;
    if !was_resized {
        return Ok(0);
    }

    let name = LeaseName::new(&record_name(group))?;
    let resize = format!("{} {} ", count.version, count.value);
    let read = |record: Option<&Record>| record?.text.strip_prefix(&resize)?.parse::<u64>().ok();

    // The record only saves raises, so its failures do not keep a member from working.
    let recorded = inspector.record(FLOOR, &name).await.unwrap_or_default();
    if let Some(floor) = read(recorded.as_ref()) {
        return Ok(floor);
    }

    let own = highest_token(group, &inspector.leases(&format!("{group}.")).await?);
    let unless_recorded = |found: Option<&Record>| read(found).is_none().then(|| format!("{resize}{own}"));
    let recorded = inspector.update_record(FLOOR, &name, None, unless_recorded).await.unwrap_or_default();

    Ok(read(recorded.as_ref()).unwrap_or(own))
}

/// Also of the partitions that a group has lost by shrinking.
fn highest_token(group: &str, leases: &[LeaseRecord]) -> u64 {
    let is_partition = |lease: &&LeaseRecord| {
        let Some((of, index)) = lease.name.as_str().rsplit_once('.') else { return false };
        of == group && index.parse::<u32>().is_ok_and(|index| index < MOST_PARTITIONS)
    };

    leases.iter().filter(is_partition).map(|lease| lease.token.get()).max().unwrap_or(0)
}
