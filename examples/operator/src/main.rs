//! A controller that runs only while its pod leads, and hands over on SIGTERM.
//!
//! It writes the number of keys into an annotation of each ConfigMap with the label `key-counter`. Start it
//! twice with a kubeconfig, or deploy it with `packaging/kubernetes/operator.yaml`.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client, ResourceExt,
    api::PostParams,
    runtime::{Controller, controller::Action, watcher},
};
use simba::{FencingToken, Simba, Term};

const KEYS: &str = "key-counter/keys";
const TOKEN: &str = "key-counter/fencing-token";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let maps: Api<ConfigMap> = Api::default_namespaced(Client::try_default().await?);
    let simba = Simba::connect("k8s:").await?;
    // On SIGTERM the reconciliations in progress finish before the lease is released. If the lease is lost,
    // they are cancelled at once.
    simba.election("key-counter")?.graceful().run_while_leader(maps, control)?.detach();
    simba.shutdown_on_signal()?.await;
    Ok(())
}

async fn control(term: Term, maps: Api<ConfigMap>) {
    println!("leading with token {}", term.token());
    let retry = |_, _: &kube::Error, _| Action::requeue(Duration::from_secs(5));
    Controller::new(maps.clone(), watcher::Config::default().labels("key-counter"))
        .graceful_shutdown_on(term.cancellation_token().cancelled_owned())
        .run(reconcile, retry, Arc::new((maps, term)))
        .for_each(async |result| match result {
            Ok((map, _)) => println!("reconciled {}", map.name),
            Err(error) => eprintln!("{error}"),
        })
        .await;
    println!("handing over");
}

async fn reconcile(map: Arc<ConfigMap>, context: Arc<(Api<ConfigMap>, Term)>) -> Result<Action, kube::Error> {
    let (maps, term) = &*context;
    let keys: String = map.data.as_ref().map_or(0, |data| data.len()).to_string();
    let highest: Option<FencingToken> = map.annotations().get(TOKEN).and_then(|text| text.parse().ok());
    if map.annotations().get(KEYS) != Some(&keys) && highest <= Some(term.token()) && term.is_valid() {
        let mut next = ConfigMap::clone(&map);
        next.annotations_mut().extend([(KEYS.into(), keys), (TOKEN.into(), term.token().to_string())]);
        // The resource version makes the token check atomic: a former leader that was paused here gets a
        // conflict.
        maps.replace(&map.name_any(), &PostParams::default(), &next).await?;
    }
    Ok(Action::await_change())
}
