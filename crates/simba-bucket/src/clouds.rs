//! Finds each cloud's endpoint and credentials: in the URL first, then where its own tools look.

use std::{path::PathBuf, str::FromStr};

use object_store::{
    ObjectStore, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, S3ConditionalPut},
    azure::{AzureConfigKey, MicrosoftAzureBuilder},
    gcp::GoogleCloudStorageBuilder,
};
use reqwest::Url;

use crate::{
    BucketConfig,
    config::{Cloud, endpoint},
    http::Http,
    profile::{self, Settings},
};

/// The environment variables that are not empty.
pub(crate) fn environment() -> Settings {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    variables.filter(|(_, value)| !value.is_empty()).collect()
}

/// A client, and its connections.
pub(crate) type Opened = (Box<dyn ObjectStore>, Http);

/// Sends no request.
pub(crate) fn open(config: &BucketConfig, environment: &Settings) -> Result<Opened, String> {
    match config.cloud {
        Cloud::Amazon => amazon(config, environment),
        Cloud::Google => google(config, environment),
        Cloud::Azure => azure(config, environment),
    }
}

/// A retry could be refused because of the first try's success.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// The variables with this prefix that `object_store` knows.
fn known<'a, K: FromStr>(
    environment: &'a Settings,
    prefix: &'a str,
) -> impl Iterator<Item = (K, &'a String)> {
    let variables = environment.iter().filter(move |(name, _)| name.starts_with(prefix));
    variables.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
}

fn server(config: &BucketConfig, otherwise: Option<&String>) -> Result<Option<Url>, String> {
    let parse = |text: &String| {
        endpoint(text).ok_or("the endpoint in the environment must be like https://HOST:PORT".to_owned())
    };
    config.endpoint.clone().map(Ok).or_else(|| otherwise.map(parse)).transpose()
}

fn base(url: &Url) -> &str {
    url.as_str().trim_end_matches('/')
}

fn amazon(config: &BucketConfig, environment: &Settings) -> Result<Opened, String> {
    let profile: Settings =
        if config.login.is_some() { Settings::new() } else { profile::read(environment)? };
    let setting = |variables: &[&str], name: &str| {
        variables.iter().find_map(|variable| environment.get(*variable)).or_else(|| profile.get(name))
    };
    let server = server(
        config,
        setting(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"], "endpoint_url"),
    )?;
    let ca = config.ca.clone().or_else(|| setting(&["AWS_CA_BUNDLE"], "ca_bundle").map(PathBuf::from));
    let has_metadata: bool =
        !environment.get("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let http = Http::new(config, server.as_ref(), ca, has_metadata);
    // A token in the environment belongs to the environment's key.
    let is_foreign = |key: &AmazonS3ConfigKey| config.login.is_some() && *key == AmazonS3ConfigKey::Token;
    let variables = known(environment, "AWS_").filter(|(key, _)| !is_foreign(key));
    let mut builder =
        variables.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value));
    if let Some((key, secret)) = &config.login {
        builder = builder.with_access_key_id(key).with_secret_access_key(&secret.0);
    } else if !["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]
        .iter()
        .any(|name| environment.contains_key(*name))
    {
        if let Some(name) = ["role_arn", "sso_session", "sso_start_url", "credential_process"]
            .iter()
            .find(|name| profile.contains_key(**name))
        {
            return Err(format!(
                "the AWS profile uses {name}, which Simba does not support; run `aws configure export-credentials --format env`"
            ));
        }
        for name in ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"] {
            if let (Ok(key), Some(value)) = (name.parse(), profile.get(name)) {
                builder = builder.with_config(key, value);
            }
        }
    }
    if let Some(server) = &server {
        builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, base(server));
    }
    if let Some(region) =
        config.region.as_ref().or_else(|| setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region"))
    {
        builder = builder.with_region(region);
    }
    let builder = builder.with_bucket_name(&config.bucket).with_conditional_put(S3ConditionalPut::ETagMatch);
    let builder = builder.with_config(AmazonS3ConfigKey::DisableBulkDelete, "true");
    let store = builder.with_retry(no_retries()).with_http_connector(http.clone()).build();
    Ok((Box::new(store.map_err(|error| error.to_string())?), http))
}

fn google(config: &BucketConfig, environment: &Settings) -> Result<Opened, String> {
    let server = server(config, environment.get("GOOGLE_BASE_URL"))?;
    let http = Http::new(config, server.as_ref(), config.ca.clone(), true);
    let mut builder = known(environment, "GOOGLE_")
        .fold(GoogleCloudStorageBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    if let Some(server) = &server {
        builder = builder.with_base_url(base(server));
    }
    let store = builder
        .with_bucket_name(&config.bucket)
        .with_retry(no_retries())
        .with_http_connector(http.clone())
        .build();
    Ok((Box::new(store.map_err(|error| error.to_string())?), http))
}

fn azure(config: &BucketConfig, environment: &Settings) -> Result<Opened, String> {
    let parts = environment
        .get("AZURE_STORAGE_CONNECTION_STRING")
        .filter(|_| config.login.is_none())
        .into_iter()
        .flat_map(|text| text.split(';'));
    let connection: Settings = parts
        .filter_map(|part| part.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let setting = |name: &str, variable: &str| connection.get(name).or_else(|| environment.get(variable));
    let server = server(
        config,
        setting("BlobEndpoint", "AZURE_STORAGE_SERVICE_ENDPOINT")
            .or_else(|| environment.get("AZURE_STORAGE_ENDPOINT")),
    )?;
    let http = Http::new(config, server.as_ref(), config.ca.clone(), true);
    let variables = known(environment, "AZURE_").filter(|_| config.login.is_none());
    let mut builder =
        variables.fold(MicrosoftAzureBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    let login = config.login.as_ref().map(|(account, key)| (account, &key.0)).unzip();
    let server = server.as_ref().map(|server| base(server).to_owned());
    for (key, value) in [
        (AzureConfigKey::AccountName, login.0.or_else(|| setting("AccountName", "AZURE_STORAGE_ACCOUNT"))),
        (AzureConfigKey::AccessKey, login.1.or_else(|| setting("AccountKey", "AZURE_STORAGE_KEY"))),
        (AzureConfigKey::SasKey, connection.get("SharedAccessSignature")),
        (AzureConfigKey::MsiEndpoint, environment.get("IDENTITY_ENDPOINT")),
        (AzureConfigKey::Endpoint, server.as_ref()),
    ] {
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }
    if builder.get_config_value(&AzureConfigKey::AccountName).is_none() {
        return Err("the storage account is unknown; set AZURE_STORAGE_ACCOUNT".to_owned());
    }
    let store = builder
        .with_container_name(&config.bucket)
        .with_retry(no_retries())
        .with_http_connector(http.clone())
        .build();
    Ok((Box::new(store.map_err(|error| error.to_string())?), http))
}
