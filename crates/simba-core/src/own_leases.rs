//! The names of the leases that Simba keeps for itself.
//!
//! Jobs, groups and semaphores append a suffix to the name that the user chose, and nodes use a prefix.
//! Processes of other versions share these names, so they never change. A partition is the lease `GROUP.N`.

/// `JOB.t:` holds the requests for manual runs.
pub const REQUESTS: &str = ".t:";

/// `JOB.p:EXPRESSION` shows a standby with another cron expression or interval.
pub const EXPRESSION: &str = ".p:";

/// `JOB.d:N` marks a standby whose definition of the job differs from the leader's.
pub const OTHER_DEFINITION: &str = ".d:";

/// `SEMAPHORE.s:` holds the number of slots, and `SEMAPHORE.s:N` is a slot.
pub const SLOTS: &str = ".s:";

/// `GROUP.m:` holds the number of partitions, and `GROUP.m:COUNT.N` is a membership.
pub const MEMBERS: &str = ".m:";

/// All suffixes.
pub const SUFFIXES: [&str; 5] = [REQUESTS, EXPRESSION, OTHER_DEFINITION, SLOTS, MEMBERS];

/// `simba.node:N` shows a node in the list of nodes.
pub const NODE_PREFIX: &str = "simba.node:";

/// `simba.candidate:N` holds a node's priorities.
pub const CANDIDATE_PREFIX: &str = "simba.candidate:";
