//! What `simba schema` prints.

use simba_backend::Schema;

pub(crate) const VERBS: [&str; 6] = ["get", "list", "watch", "create", "update", "delete"];

/// The API priority levels in which other workloads cannot starve a renewal.
pub(crate) const LEVELS: [&str; 3] = ["simba", "leader-election", "exempt"];

pub(crate) fn schema(namespace: &str) -> Schema {
    let fill = |text: &str| {
        text.replace("NAMESPACE", namespace)
            .replace("VERBS", &VERBS.join(", "))
            .replace("LEVELS", &LEVELS.join(", "))
    };
    Schema {
        version: 1,
        sql: fill(include_str!("priority.yaml")),
        grants: Some(fill(include_str!("grants.yaml"))),
    }
}
