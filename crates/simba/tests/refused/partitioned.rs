//! What is wrong with the attribute of a partition group.

use simba::group::Partition;
use simba::schedule::Tick;

#[simba::partitioned(group = "none", partitions = 0)]
async fn none(_: Partition) {}

#[simba::partitioned(group = "many", partitions = 1_000_001)]
async fn many(_: Partition) {}

#[simba::partitioned(group = "missing")]
async fn missing(_: Partition) {}

#[simba::partitioned(group = "blocking", partitions = 4)]
fn blocking(_: Partition) {}

#[simba::partitioned(group = "swapped", partitions = 4)]
async fn swapped(_: Tick) {}

fn main() {}
