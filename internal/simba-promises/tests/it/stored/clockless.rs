//! The same on stores without a clock. They have no queues.

use base64::{Engine, prelude::BASE64_STANDARD};
use ring::hmac;
use serde_json::{Value, json};
use simba_services::{Kubernetes, Minio};

use super::{Done, opens_whole, request, servers::call_etcd};
use crate::old::{V0_1_1, data, since};

#[tokio::test]
async fn kubernetes_opens_whole() -> Done {
    let mut server = Kubernetes::start();
    for commit in since(V0_1_1) {
        // The tokens of keyed locks follow the resource version, so it must reach that of the dump.
        let stored: Value = serde_json::from_str(&data(&commit, "stored.json"))?;
        let other = json!({ "key": BASE64_STANDARD.encode("other") });
        for _ in 0..stored["kubernetes"]["revision"].as_u64().ok_or("a revision")? {
            call_etcd(server.etcd(), "kv/put", &other)?;
        }
        server.apply(&data(&commit, "kubernetes.yaml"));
        opens_whole(&commit, "kubernetes", &server.url(&commit, "admin"), async || false).await?;
    }
    Ok(())
}

/// Writes an object without Simba, which would choose the path. It signs the URL with S3's signature
/// version 2.
fn put(server: &Minio, path: &str, body: &str) -> Done {
    const NEVER: u64 = 99_999_999_999;
    let (user, secret) = Minio::LOGIN.split_once(':').ok_or("a login")?;
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    let signature = BASE64_STANDARD.encode(hmac::sign(&key, format!("PUT\n\n\n{NEVER}\n{path}").as_bytes()));
    let signature = signature.replace('+', "%2B").replace('=', "%3D");
    let line = format!("PUT {path}?AWSAccessKeyId={user}&Expires={NEVER}&Signature={signature}");
    request(server.port(), &line, body).map(drop)
}

#[tokio::test]
async fn minio_opens_whole() -> Done {
    let server = Minio::start();
    for commit in since(V0_1_1) {
        for line in data(&commit, "bucket.txt").lines().filter(|line| !line.starts_with('#')) {
            let (key, body) = line.split_once(" = ").ok_or("no object")?;
            put(&server, &format!("/leases/{commit}/{key}"), body)?;
        }
        opens_whole(&commit, "bucket", &server.url(&commit), async || false).await?;
    }
    Ok(())
}
