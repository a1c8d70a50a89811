//! Runs a kubeconfig's credential plugin. `kube` would run it three times for each client, and again in the
//! middle of a request.

use std::{
    io::{IsTerminal, stdin},
    process::Command,
    time::Duration,
};

use jiff::Timestamp;
use kube::config::{ExecConfig, ExecInteractiveMode, Kubeconfig};
use serde_json::{Value, json};
use simba_backend::Failure;
use simba_connect::credentials::{Fetched, refresh_before, run, unavailable};
use simba_observed::{Host, SystemHost};

/// A token, or a client certificate with its key, or both.
pub(crate) struct Secrets {
    pub(crate) token: Option<String>,
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
}

pub(crate) fn fetch(exec: &ExecConfig) -> Result<Fetched<Secrets>, Failure> {
    let program: &str = exec.command.as_deref().unwrap_or_default();
    let failed = |why: &str| {
        unavailable(format!("cannot log in to Kubernetes: the credential plugin {program} {why}"))
    };

    let interactive: bool =
        exec.interactive_mode != Some(ExecInteractiveMode::Never) && stdin().is_terminal();
    let spec = json!({ "interactive": interactive, "cluster": exec.cluster });
    let request = json!({ "apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec });

    let variables = exec.env.iter().flatten().filter_map(|entry| entry.get("name").zip(entry.get("value")));
    let mut command = Command::new(program);
    command.args(exec.args.iter().flatten()).envs(variables).env("KUBERNETES_EXEC_INFO", request.to_string());
    let output: String =
        run(&mut command, interactive).map_err(|error| failed(&format!("failed: {error}")))?;

    // kubectl accepts YAML too. The parser of kubeconfigs keeps the fields that it does not know.
    let in_yaml = || Kubeconfig::from_yaml(&output).ok()?.other.remove("status");
    let status = serde_json::from_str::<Value>(&output).ok().map(|json| json["status"].clone());
    let status: Value = status.or_else(in_yaml).unwrap_or_default();

    let text = |name: &str| status[name].as_str().filter(|text| !text.is_empty());
    let identity = text("clientCertificateData").map(Vec::from).zip(text("clientKeyData").map(Vec::from));
    if text("token").is_none() && identity.is_none() {
        return Err(failed("printed no ExecCredential with a token or a certificate"));
    }

    let expiry = text("expirationTimestamp").and_then(|text| text.parse::<Timestamp>().ok());
    let left =
        expiry.map(|at| at.as_millisecond().saturating_sub_unsigned(SystemHost::default().unix_millis()));
    let value = Secrets { token: text("token").map(str::to_owned), identity };
    Ok(Fetched { value, refresh_in: left.map_or(Duration::MAX, refresh_before) })
}
