//! What operators and a troubled API server do to nodes on Kubernetes.

use crate::crowd::leads;
use crate::machine::{expiring, found, until, wait};
use crate::stage::{Kubernetes, Stage, shared};
use crate::support::{LONG, led, secs};
use crate::witness::Witness;
use simba::backend::{Examination, FailureKind, Level};
use simba::{Election, Event, FencingToken, Leadership, Simba, StoreOptions, Timing};
use std::sync::{Arc, Mutex};

/// The server of the suite, and a namespace on it.
fn namespace(name: &str) -> Arc<Kubernetes> {
    let server = shared(&crate::on_kubernetes::PLACE);
    server.0.kubectl(&["create", "namespace", name]);
    server
}

/// The session survives any stall of the machine.
fn lasting() -> Timing {
    Timing::builder().lease(secs(600)).renew(secs(2)).build().unwrap()
}

struct Node {
    simba: Simba,
    job: Election,
    events: Arc<Mutex<Vec<Event>>>,
}

impl Node {
    fn start(url: &str, label: &str, timing: Timing) -> Self {
        let events = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&events);
        let builder = Simba::builder_from_url(url).unwrap().node(label).timing(timing);
        let simba = builder.on_event(move |event| log.lock().unwrap().push(event.clone())).build().unwrap();
        Self { job: simba.election("job").unwrap().start().unwrap(), simba, events }
    }

    fn token(&self) -> Option<FencingToken> {
        match self.job.leadership() {
            Leadership::Leader(term) if term.is_valid() => Some(term.token()),
            _ => None,
        }
    }

    /// Waits for an event that happens from now on.
    fn next(&self, what: &str, matches: impl Fn(&Event) -> bool) {
        let before: usize = self.events.lock().unwrap().len();
        until(what, || self.events.lock().unwrap()[before..].iter().any(&matches));
    }
}

/// A leader and a candidate that has been refused, under a witness.
fn pair(url: &str, timing: Timing) -> (Witness, [Node; 2], FencingToken) {
    let a = Node::start(url, "a", timing);
    wait(led(&a.job));
    let b = Node::start(url, "b", timing);
    until("a refusal", || {
        leads(&b.job) || b.events.lock().unwrap().iter().any(|event| matches!(event, Event::Refused { .. }))
    });
    let witness = Witness::start(timing.lease(), vec![(0, a.job.clone()), (1, b.job.clone())]);
    let token = found("a leader", || a.token().max(b.token()));
    (witness, [a, b], token)
}

fn term_above(nodes: &[Node; 2], last: FencingToken) -> FencingToken {
    found("a later term", || nodes.iter().filter_map(Node::token).find(|token| *token > last))
}

#[test]
fn a_deleted_lease_is_restored_by_its_owner_and_no_token_is_issued_twice() {
    let server = namespace("deleted-lease");
    let url: String = server.0.url("deleted-lease", "admin");
    let kubectl = |verb: &str, directory: &str| {
        server.0.kubectl(&[
            verb,
            "leases",
            "-n",
            "deleted-lease",
            "-l",
            &format!("simba/directory={directory}"),
        ])
    };
    let (_witness, [a, b], first) = pair(&url, lasting());
    assert!(kubectl("get", "lease").contains(&format!("a (pid {}", std::process::id())));
    kubectl("delete", "lease");
    until("the Lease is back", || kubectl("get", "lease").contains("simba-job-"));
    assert_eq!((a.token(), b.token()), (Some(first), None));

    wait(a.simba.close());
    let second: FencingToken = wait(led(&b.job)).token();
    wait(b.simba.close());
    assert_eq!(kubectl("get", "session"), "", "a close removes the session object");
    kubectl("delete", "lease");
    // This node has seen no token.
    let third: FencingToken = wait(led(&Node::start(&url, "c", lasting()).job)).token();
    assert!(first < second && second < third, "{first} {second} {third}");
}

#[test]
fn deleted_session_objects_end_the_term_without_an_overlap() {
    let server = namespace("deleted-session");
    let timing = Timing::builder().lease(secs(6)).build().unwrap();
    let (_witness, nodes, first) = pair(&server.0.url("deleted-session", "admin"), timing);
    server.0.kubectl(&[
        "delete",
        "leases",
        "-n",
        "deleted-session",
        "-l",
        "simba/directory in (session,meta)",
    ]);
    term_above(&nodes, first);
}

#[test]
fn a_lease_of_another_program_is_left_alone() {
    let server = namespace("foreign");
    let url: String = server.0.url("foreign", "admin");
    let node = Node::start(&url, "a", lasting());
    wait(led(&node.job));
    wait(node.simba.close());
    server.0.kubectl(&["annotate", "leases", "-n", "foreign", "-l", "simba/directory=lease", "simba/key-"]);
    let simba = Simba::builder_from_url(&url).unwrap().timing(lasting()).build().unwrap();
    let error = wait(simba.lock("job").unwrap().try_acquire()).unwrap_err();
    assert!(error.to_string().contains("is not Simba's"), "{error}");
}

/// A priority level without any seat, for one service account.
const JAIL: &str = r#"
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: { name: jail }
spec:
  type: Limited
  limited: { nominalConcurrencyShares: 0, borrowingLimitPercent: 0, limitResponse: { type: Reject } }
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: { name: jail }
spec:
  priorityLevelConfiguration: { name: jail }
  matchingPrecedence: 500
  rules:
    - subjects: [{ kind: ServiceAccount, serviceAccount: { name: simba, namespace: granted } }]
      resourceRules: [{ apiGroups: ["*"], resources: ["*"], verbs: ["*"], namespaces: ["*"] }]
"#;

#[test]
fn the_printed_role_is_enough_and_a_leader_outlasts_a_burst_of_429s() {
    let server = namespace("granted");
    server.0.kubectl(&["create", "serviceaccount", "simba", "-n", "granted"]);
    server.0.add_user("pod", &server.0.kubectl(&["create", "token", "simba", "-n", "granted"]));
    let url: String = server.0.url("granted", "pod");
    let schema = simba::store_schema(&url).unwrap().unwrap();
    let doctor_says = |level: Level, part: &str| {
        until(part, || {
            let store = simba::open_store(&url, &StoreOptions::default()).unwrap();
            let examination: Examination = wait(store.examine(LONG));
            examination.worst() == level
                && examination.findings.iter().any(|finding| finding.text.contains(part))
        });
    };
    doctor_says(Level::Fail, "may not get, list, watch, create, update, delete");
    server.0.apply(&schema.grants.unwrap());
    doctor_says(Level::Warn, "share their API priority level");
    server.0.apply(&schema.sql);
    doctor_says(Level::Ok, "priority level simba");

    let (_witness, nodes, first) = pair(&url, lasting());
    server.0.apply(JAIL);
    nodes[0].next("a 429", |event| matches!(event, Event::SessionSuspended { failure, .. } if failure.kind == FailureKind::Busy && failure.message.contains("429")));
    server.0.kubectl(&["delete", "flowschema", "jail"]);
    nodes[0].next("a renewal", |event| matches!(event, Event::Renewed { .. }));
    assert_eq!(nodes[0].token(), Some(first));
    wait(nodes[0].simba.close());
    term_above(&nodes, first);
}

#[test]
fn the_manifests_pass_pod_security_restricted() {
    let server = namespace("restricted");
    server.0.kubectl(&["label", "namespace", "restricted", "pod-security.kubernetes.io/warn=restricted"]);
    let directory: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/kubernetes");
    let strictly = ["--dry-run=server", "--warnings-as-errors", "-n", "restricted"];
    let applied: String =
        server.0.kubectl(&[&["create", "--validate=strict", "-f", directory][..], &strictly].concat());
    assert_eq!(applied.matches("deployment.apps/").count(), 3, "{applied}");
    let refused =
        server.0.try_kubectl(&[&["create", "deployment", "plain", "--image=none"][..], &strictly].concat());
    assert!(refused.is_err_and(|error| error.contains("PodSecurity")));
}

mod thorough {
    use super::*;

    #[test]
    fn the_api_server_is_down_for_a_minute() {
        let mut server = Kubernetes::start();
        let (witness, nodes, first) = pair(&server.url(), Timing::default());
        server.0.kill();
        witness.silence();
        std::thread::sleep(secs(60));
        assert!(nodes.iter().all(|node| node.token().is_none()));
        witness.sound();
        server.0.start_again();
        term_above(&nodes, first);
    }

    /// The restore resets the tokens. Running nodes remember the highest one, and raise it.
    #[test]
    fn etcd_is_restored_from_an_old_copy() {
        let mut server = Kubernetes::start();
        let (_witness, nodes, mut last) = pair(&server.url(), expiring());
        server.0.etcd().back_up();
        let high = FencingToken::new(last.get() + 1_000_000).unwrap();
        wait(nodes[0].simba.inspect().limit(LONG).raise_token("job", high)).unwrap();
        last = term_above(&nodes, high);
        server.0.kill();
        until("the term expires", || nodes.iter().all(|node| node.token().is_none()));
        server.0.etcd().start_from_backup();
        server.0.start_again();
        term_above(&nodes, last);
    }
}
