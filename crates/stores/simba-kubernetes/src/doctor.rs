//! Checks the permissions and the API priority level.

use http::Method;
use serde_json::{Value, json};
use simba_backend::{Examination, Failure, FailureKind, Finding, Level, Survives, TokenPromise};

use crate::{
    connection::{Connector, Reply},
    manifests::{LEVELS, VERBS},
};

pub(crate) async fn examine(connector: &Connector) -> Result<Examination, Failure> {
    let version: Value = connector.request(Method::GET, "/version", None).await?.json;
    let mut findings = vec![Finding::ok(format!(
        "{}, Kubernetes {}",
        connector.place(),
        version["gitVersion"].as_str().unwrap_or("of unknown version")
    ))];

    let mut missing: Vec<&str> = Vec::new();
    for verb in VERBS {
        let resource = json!({ "namespace": connector.namespace(), "group": "coordination.k8s.io", "resource": "leases", "verb": verb });
        let review: Value = json!({ "spec": { "resourceAttributes": resource } });
        let reply = connector
            .request(Method::POST, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", Some(&review))
            .await?;
        missing.extend((reply.json["status"]["allowed"] != true).then_some(verb));
    }

    if missing.is_empty() {
        findings.push(Finding::ok(format!("this user may {} Leases", VERBS.join(", "))));
        findings.push(priority(connector).await?);
    } else {
        let text = format!("this user may not {} Leases", missing.join(", "));
        findings.push(Finding::fail(text, "apply the Role that `simba schema grants` prints"));
    }

    let reason: String = "the cluster's etcd keeps them, and a deleted Lease does not reset its token".into();
    Ok(Examination {
        findings,
        tokens: Some(TokenPromise { survives: Survives::Crash, reason, advice: String::new() }),
    })
}

/// A reply names its priority level only by its UID.
async fn priority(connector: &Connector) -> Result<Finding, Failure> {
    let reply: Reply = connector.request(Method::GET, "simba", None).await?;
    let Some(uid) = reply.headers.get("x-kubernetes-pf-prioritylevel-uid").and_then(|uid| uid.to_str().ok())
    else {
        return Ok(Finding::new(Level::Note, "the server does not report an API priority level", ""));
    };

    for name in LEVELS {
        let path = format!("/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/{name}");
        match connector.request(Method::GET, &path, None).await {
            Ok(level) if level.json["metadata"]["uid"] == uid => {
                return Ok(Finding::ok(format!("renewals have the API priority level {name}")));
            }
            Err(failure) if failure.kind != FailureKind::Denied => return Err(failure),
            _ => {}
        }
    }

    let text = format!(
        "renewals seem to share their API priority level (UID {uid}) with other workloads, so an overloaded server may reject them with 429"
    );
    let advice = "ask an administrator to apply the FlowSchema that `simba schema print` prints";
    Ok(Finding::new(Level::Warn, text, advice))
}
