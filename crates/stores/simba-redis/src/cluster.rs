//! The nodes of a Cluster, as `CLUSTER SLOTS` names them.
//!
//! A URL may name a single node, and that one may fail. So a client remembers the others, and asks them when
//! no host of its URL answers. Their addresses may belong to another Cluster by then, in which the client
//! would find every lease free. So their answer counts only if it names a node that the client knows.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

use redis::Value;
use simba_connect::{Address, Endpoint};

/// A server that is or may become the master.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) at: Endpoint,
    /// Its address. In a Cluster its node id, because each node may name it by another address.
    pub(crate) id: String,
}

impl Node {
    pub(crate) fn at(at: Endpoint) -> Self {
        Self { id: at.to_string(), at }
    }
}

/// The answer of one host.
pub(crate) struct Answer {
    pub(crate) master: Node,
    /// All nodes that serve slots, beginning with the replicas of the master. Empty outside a Cluster.
    pub(crate) nodes: Vec<Node>,
}

impl Answer {
    pub(crate) fn only(master: Endpoint) -> Self {
        Self { master: Node::at(master), nodes: Vec::new() }
    }

    /// Reads the reply of `CLUSTER SLOTS`: ranges of slots, each with its master first. Returns `None` if
    /// `slot` has no master.
    pub(crate) fn of_slots(slots: &Value, slot: i64, asked: &Endpoint) -> Option<Self> {
        let Value::Array(ranges) = slots else { return None };
        let mut master = None;
        let mut nodes: Vec<Node> = Vec::new();

        for range in ranges {
            let Value::Array(parts) = range else { continue };
            let [Value::Int(from), Value::Int(to), first, replicas @ ..] = parts.as_slice() else { continue };
            let first = read_node(first, asked);
            let mut replicas: Vec<Node> = replicas.iter().filter_map(|node| read_node(node, asked)).collect();

            if (*from..=*to).contains(&slot) {
                master.clone_from(&first);
                replicas.append(&mut nodes);
                nodes = replicas;
            } else {
                nodes.append(&mut replicas);
            }
            nodes.extend(first);
        }

        // A node appears once for each of its ranges.
        let mut seen = BTreeSet::new();
        nodes.retain(|node| seen.insert(node.id.clone()));
        Some(Self { master: master?, nodes })
    }
}

fn read_node(node: &Value, asked: &Endpoint) -> Option<Node> {
    let text = |value: &Value| redis::from_redis_value_ref::<String>(value).ok();
    let Value::Array(node) = node else { return None };
    let [host, Value::Int(port), id @ ..] = node.as_slice() else { return None };

    // An empty host means the node that was asked. A node that should announce a host name, and has none,
    // gives "?".
    let host = match (text(host).filter(|host| !["", "?"].contains(&host.as_str())), asked) {
        (Some(host), _) => host,
        (None, Endpoint::Tcp(asked)) => asked.host.clone(),
        (None, Endpoint::Socket(_)) => return None,
    };
    let at = Endpoint::Tcp(Address { host, port: u16::try_from(*port).ok()? });
    Some(Node { id: id.first().and_then(text).unwrap_or_else(|| at.to_string()), at })
}

/// The nodes in the last answer.
#[derive(Default)]
pub(crate) struct KnownNodes(Mutex<Vec<Node>>);

impl KnownNodes {
    fn lock(&self) -> MutexGuard<'_, Vec<Node>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn remember(&self, nodes: Vec<Node>) {
        *self.lock() = nodes;
    }

    /// The addresses that the URL lacks.
    pub(crate) fn beside(&self, listed: &[Endpoint]) -> Vec<Endpoint> {
        self.lock().iter().map(|node| &node.at).filter(|at| !listed.contains(at)).cloned().collect()
    }

    pub(crate) fn is_same_cluster(&self, answer: &Answer) -> bool {
        self.lock().iter().any(|known| answer.nodes.iter().any(|node| node.id == known.id))
    }
}
