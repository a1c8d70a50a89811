//! The sources of AWS keys that `object_store` lacks.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use object_store::{
    CredentialProvider,
    aws::AwsCredential,
    client::{HttpRequest, HttpRequestBody},
};
use reqwest::{
    Url,
    header::{AUTHORIZATION, HeaderValue},
};
use serde_json::Value;
use simba_backend::Failure;
use simba_connect::{
    Deadline,
    credentials::{on_thread, refresh_before, run, unavailable},
    platform::shell,
};
use simba_observed::{Host, SystemHost};
use tokio::sync::Mutex;

use crate::{
    http::{Http, Route},
    profile::Settings,
};

#[derive(Debug)]
pub(crate) enum KeySource {
    /// A command, as a profile's `credential_process` names it.
    Process(String),
    /// A container's endpoint whose token is not in a file.
    Container(Http, Box<HttpRequest>),
}

impl KeySource {
    pub(crate) fn container(env: &Settings, http: &Http) -> Result<Option<Self>, String> {
        let variable = |name: &str| env.get(&format!("AWS_CONTAINER_{name}"));
        let is_built_in =
            variable("CREDENTIALS_RELATIVE_URI").or(variable("AUTHORIZATION_TOKEN_FILE")).is_some();
        let Some(url) = variable("CREDENTIALS_FULL_URI").filter(|_| !is_built_in) else { return Ok(None) };
        let url =
            Url::parse(url).ok().filter(|url| url.scheme() == "https" || Route::of(url) != Route::Internet);
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        let fault = "AWS_CONTAINER_CREDENTIALS_FULL_URI must be an https:// URL, or one on this machine";
        *request.uri_mut() = url.and_then(|url| url.as_str().parse().ok()).ok_or(fault)?;
        if let Some(token) = variable("AUTHORIZATION_TOKEN") {
            let fault = |_| "AWS_CONTAINER_AUTHORIZATION_TOKEN contains a control character";
            request.headers_mut().insert(AUTHORIZATION, HeaderValue::from_str(token).map_err(fault)?);
        }
        Ok(Some(Self::Container(http.for_credentials(), Box::new(request))))
    }

    async fn fetch(&self) -> Result<(AwsCredential, Duration), Failure> {
        let name: &str = match self {
            Self::Process(_) => "the AWS profile's credential_process or from `aws`",
            Self::Container(..) => "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        };
        let failed = move |why: String| unavailable(format!("cannot get credentials from {name}: {why}"));
        let json: Vec<u8> = match self {
            Self::Process(line) => {
                let mut command = shell(line);
                on_thread(move || run(&mut command, false).map_err(|error| failed(error.to_string())))
                    .await?
                    .into()
            }
            Self::Container(http, request) => {
                let body = http.send(HttpRequest::clone(request)).await?.into_body();
                body.bytes().await.map_err(|error| failed(error.to_string()))?.into()
            }
        };
        parse(&json, SystemHost::default().unix_millis()).map_err(failed)
    }
}

/// Returns the keys, and when to replace them. An error never shows the text.
fn parse(json: &[u8], now: u64) -> Result<(AwsCredential, Duration), String> {
    let json: Value = serde_json::from_slice(json).unwrap_or_default();
    let text = |name: &str| json[name].as_str().map(str::to_owned).ok_or(format!("it gave no {name}"));
    let key_id = text("AccessKeyId")?;
    let secret_key = text("SecretAccessKey")?;
    let token = text("SessionToken").or(text("Token")).ok();
    let expiry = text("Expiration").ok().map(|text| text.parse::<Timestamp>()).transpose();
    let left = expiry
        .map_err(|_| "it gave a malformed Expiration")?
        .map(|at| at.as_millisecond().saturating_sub_unsigned(now));
    Ok((AwsCredential { key_id, secret_key, token }, left.map_or(Duration::MAX, refresh_before)))
}

/// Caches the keys of a source, as the providers of `object_store` do.
#[derive(Debug)]
pub(crate) struct ExpiringKeys(KeySource, Mutex<Option<(Arc<AwsCredential>, Deadline)>>);

impl ExpiringKeys {
    pub(crate) fn new(source: KeySource) -> Self {
        Self(source, Mutex::default())
    }
}

#[async_trait::async_trait]
impl CredentialProvider for ExpiringKeys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut cached = self.1.lock().await;
        if let Some((keys, _)) = cached.as_ref().filter(|(_, until)| !until.left().is_zero()) {
            return Ok(Arc::clone(keys));
        }
        let wrap = |failure: Failure| object_store::Error::Generic { store: "S3", source: Box::new(failure) };
        let (keys, refresh_in) = self.0.fetch().await.map_err(wrap)?;
        Ok(Arc::clone(&cached.insert((Arc::new(keys), Deadline::after(refresh_in))).0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_replaced_before_they_expire() {
        let after = |rest: &str| {
            let json = format!(r#"{{"Version":1,"AccessKeyId":"k","SecretAccessKey":"hunter2"{rest}}}"#);
            parse(json.as_bytes(), 0).map(|(_, after)| after.as_secs())
        };
        assert_eq!(after(r#","Expiration":"1970-01-01T01:00:00+00:00""#), Ok(3_300));
        assert_eq!(after(r#","Expiration":"1970-01-01T00:01:00Z""#), Ok(30));
        assert_eq!(after(""), Ok(u64::MAX));
        assert_eq!(after(r#","Expiration":"soon""#), Err("it gave a malformed Expiration".into()));
        assert_eq!(after(",oops"), Err("it gave no AccessKeyId".into()));
    }
}
