//! Finds each cloud's endpoint and credentials: in the URL first, then where its own tools look.

use std::{path::PathBuf, str::FromStr, sync::Arc};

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
    process::CredentialProcess,
    profile::{self, Settings},
};

/// The environment variables that are not empty.
pub(crate) fn environment() -> Settings {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    variables.filter(|(_, value)| !value.is_empty()).collect()
}

/// Returns a client and its connections, without a request.
pub(crate) fn open(config: &BucketConfig, env: &Settings) -> Result<(Box<dyn ObjectStore>, Http), String> {
    // A retry could be refused because of the first try's success.
    let once = RetryConfig { max_retries: 0, ..RetryConfig::default() };
    // The three builders share no trait.
    macro_rules! build {
        ($cloud:ident) => {{
            let (builder, http) = $cloud(config, env)?;
            let store = builder.with_retry(once).with_http_connector(http.clone()).build();
            Ok((Box::new(store.map_err(|error| error.to_string())?), http))
        }};
    }
    match config.cloud {
        Cloud::Amazon => build!(amazon),
        Cloud::Google => build!(google),
        Cloud::Azure => build!(azure),
    }
}

/// The variables with this prefix that `object_store` knows.
fn known<'a, K: FromStr>(env: &'a Settings, prefix: &'a str) -> impl Iterator<Item = (K, &'a String)> {
    let variables = env.iter().filter(move |(name, _)| name.starts_with(prefix));
    variables.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
}

fn first<'a>(settings: &'a Settings, names: &[&str]) -> Option<&'a String> {
    names.iter().find_map(|name| settings.get(*name))
}

fn server(config: &BucketConfig, otherwise: Option<&String>) -> Result<Option<Url>, String> {
    let fault = "the endpoint in the environment or the profile must be like https://HOST:9000";
    let parse = |text: &String| endpoint(text).ok_or(fault.to_owned());
    config.endpoint.clone().map(Ok).or_else(|| otherwise.map(parse)).transpose()
}

fn base(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_owned()
}

fn amazon(config: &BucketConfig, env: &Settings) -> Result<(AmazonS3Builder, Http), String> {
    use AmazonS3ConfigKey as Key;

    let is_complete: bool = config.login.is_some() && config.endpoint.is_some();
    let profile: Settings = if is_complete { Settings::new() } else { profile::read(env)? };
    let setting = |variables: &[&str], names: &[&str]| first(env, variables).or(first(&profile, names));
    let variables = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    let server = server(config, setting(&variables, &["s3.endpoint_url", "endpoint_url"]))?;
    let ca = config.ca.clone().or(setting(&["AWS_CA_BUNDLE"], &["ca_bundle"]).map(PathBuf::from));
    // A container's credentials have a link-local address too, and the switch does not apply to them.
    let has_metadata: bool = env.keys().any(|name| name.starts_with("AWS_CONTAINER_CREDENTIALS_"))
        || !env.get("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    // A token in the environment belongs to the environment's key.
    let variables = known(env, "AWS_").filter(|(key, _)| config.login.is_none() || *key != Key::Token);
    let mut builder = variables.fold(AmazonS3Builder::new(), |all, (key, value)| all.with_config(key, value));
    let no_profile = Settings::new();
    let has_login: bool =
        config.login.is_some() || first(env, &["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]).is_some();
    let keys: &Settings = if has_login { &no_profile } else { &profile };
    if let Some(command) = profile::credential_command(keys) {
        builder = builder.with_credentials(Arc::new(CredentialProcess::new(command)));
    }
    let login = config.login.as_ref().map(|(key, secret)| (key, &secret.0)).unzip();
    for (key, value) in [
        (Key::AccessKeyId, login.0.or(keys.get("aws_access_key_id"))),
        (Key::SecretAccessKey, login.1.or(keys.get("aws_secret_access_key"))),
        (Key::Token, keys.get("aws_session_token")),
        (Key::Region, config.region.as_ref().or(setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], &["region"]))),
        (Key::S3Endpoint, server.as_ref().map(base).as_ref()),
        (Key::MetadataEndpoint, env.get("AWS_EC2_METADATA_SERVICE_ENDPOINT")),
    ] {
        builder = value.into_iter().fold(builder, |all, value| all.with_config(key, value));
    }
    let builder = builder.with_bucket_name(&config.bucket).with_conditional_put(S3ConditionalPut::ETagMatch);
    Ok((builder.with_disable_bulk_delete(true), Http::new(config, server.as_ref(), ca, has_metadata)))
}

fn google(config: &BucketConfig, env: &Settings) -> Result<(GoogleCloudStorageBuilder, Http), String> {
    let server = server(config, first(env, &["STORAGE_EMULATOR_HOST", "GOOGLE_BASE_URL"]))?;
    // Google's libraries send no credentials to an emulator.
    let is_emulator: bool = config.endpoint.is_none() && env.contains_key("STORAGE_EMULATOR_HOST");
    let builder = GoogleCloudStorageBuilder::new().with_skip_signature(is_emulator);
    let builder = known(env, "GOOGLE_").fold(builder, |all, (key, value)| all.with_config(key, value));
    let builder = server.iter().fold(builder, |all, server| all.with_base_url(&base(server)));
    Ok((
        builder.with_bucket_name(&config.bucket),
        Http::new(config, server.as_ref(), config.ca.clone(), true),
    ))
}

/// A login in the URL hides a connection string, and either hides the other variables.
fn azure(config: &BucketConfig, env: &Settings) -> Result<(MicrosoftAzureBuilder, Http), String> {
    use AzureConfigKey as Key;

    let text = env.get("AZURE_STORAGE_CONNECTION_STRING").filter(|_| config.login.is_none());
    let parts = text.iter().flat_map(|text| text.split(';')).filter_map(|part| part.trim().split_once('='));
    let mut all: Settings =
        parts.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())).collect();
    let is_hidden: bool = config.login.is_some() || text.is_some();
    all.extend(env.clone().into_iter().filter(|(name, _)| !is_hidden || name.ends_with("_ENDPOINT")));
    let login = config.login.as_ref().map(|(account, key)| (account, &key.0)).unzip();
    let account =
        login.0.or(first(&all, &["accountname", "AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"]));
    let in_other_cloud = account.zip(all.get("endpointsuffix"));
    let in_other_cloud = in_other_cloud.map(|(account, suffix)| format!("https://{account}.blob.{suffix}"));
    let named = first(&all, &["blobendpoint", "AZURE_STORAGE_SERVICE_ENDPOINT", "AZURE_STORAGE_ENDPOINT"]);
    let server = server(config, named.or(in_other_cloud.as_ref()))?;
    let emulator = first(&all, &["usedevelopmentstorage", "AZURE_STORAGE_USE_EMULATOR"]);
    let key = login.1.or(first(&all, &["accountkey", "AZURE_STORAGE_KEY"]));
    if account.or(emulator).is_none() && (server.is_none() || key.is_some()) {
        return Err("the storage account is unknown; set AZURE_STORAGE_ACCOUNT".to_owned());
    }
    // Only a key signs the account's name, so an endpoint with a token needs none.
    let unnamed = emulator.is_none().then(String::new);
    let mut builder = MicrosoftAzureBuilder::new()
        .with_use_azure_cli(all.get("AZURE_STORAGE_AUTH_MODE").is_some_and(|mode| mode == "login"));
    builder = known(&all, "AZURE_").fold(builder, |all, (key, value)| all.with_config(key, value));
    for (key, value) in [
        (Key::AccountName, account.or(unnamed.as_ref())),
        (Key::AccessKey, key),
        (Key::SasKey, all.get("sharedaccesssignature")),
        (Key::MsiEndpoint, all.get("IDENTITY_ENDPOINT")),
        (Key::UseEmulator, emulator.filter(|_| server.is_none())),
        (Key::Endpoint, server.as_ref().map(base).as_ref()),
    ] {
        builder = value.into_iter().fold(builder, |all, value| all.with_config(key, value));
    }
    let http = Http::new(config, server.as_ref(), config.ca.clone(), true);
    Ok((builder.with_container_name(&config.bucket), http))
}

/// These tests only read the settings of builders. They create no client and send no request.
#[cfg(test)]
mod tests {
    use object_store::gcp::GoogleConfigKey;
    use simba_services::Directory;

    use super::*;

    /// Parses `NAME=VALUE` words.
    fn settings(words: &str) -> Settings {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn shown<const N: usize>(values: [Option<String>; N]) -> String {
        values.map(|value| value.unwrap_or("-".to_owned())).join(" ")
    }

    const CONFIG: &str = "[default]\nregion = home\n[profile ops]\nregion = away\nendpoint_url = https://any.invalid\n\
                          [profile split]\nendpoint_url = https://any.invalid\nservices = own\n\
                          [services own]\nsqs =\n  endpoint_url = https://sqs.invalid\ns3 =\n  endpoint_url = https://own.invalid\n";
    const CREDENTIALS: &str = "[default]\naws_access_key_id = file\naws_secret_access_key = f\naws_session_token = t\n\
                               [ops]\naws_access_key_id = ops\naws_secret_access_key = o\n";

    #[test]
    fn on_amazon_the_url_overrides_the_environment_and_that_overrides_the_profile() {
        use AmazonS3ConfigKey::{AccessKeyId, Region, S3Endpoint, SecretAccessKey, Token};

        let home = Directory::new(None);
        let directory = PathBuf::from(home.make(".aws"));
        std::fs::write(directory.join("config"), CONFIG).unwrap();
        std::fs::write(directory.join("credentials"), CREDENTIALS).unwrap();
        let found = |url: &str, variables: &str| {
            let env = settings(&format!("HOME={} {variables}", home.text("")));
            let builder = amazon(&BucketConfig::from_url(url).unwrap(), &env)?.0;
            let keys = [AccessKeyId, SecretAccessKey, Token, Region, S3Endpoint];
            Ok::<_, String>(shown(keys.map(|key| builder.get_config_value(&key))))
        };
        let keys = "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=e";
        let both = "AWS_ENDPOINT_URL=https://all.invalid AWS_ENDPOINT_URL_S3=https://s3.invalid/";
        for (url, variables, expected) in [
            ("s3://b", "", "file f t home -"),
            ("s3://b", "AWS_PROFILE=ops", "ops o - away https://any.invalid"),
            ("s3://b", "AWS_PROFILE=split", "- - - - https://own.invalid"),
            ("s3://b", &format!("AWS_PROFILE=ops {both}"), "ops o - away https://s3.invalid"),
            ("s3://b", &format!("{keys} AWS_DEFAULT_REGION=old"), "env e - old -"),
            ("s3://b", "AWS_WEB_IDENTITY_TOKEN_FILE=/t AWS_DEFAULT_REGION=old AWS_REGION=new", "- - - new -"),
            ("s3://url:u@b", &format!("{keys} AWS_SESSION_TOKEN=s"), "url u - home -"),
            ("s3://url:u@b", "AWS_PROFILE=ops", "url u - away https://any.invalid"),
            ("s3://b?region=r&endpoint=http://u.invalid", both, "file f t r http://u.invalid"),
        ] {
            assert_eq!(found(url, variables).as_deref(), Ok(expected), "{url} {variables}");
        }
        assert!(found("s3://b", "AWS_PROFILE=typo").unwrap_err().contains("\"typo\""));
        assert!(found("s3://b", "AWS_ENDPOINT_URL=host:9000").unwrap_err().contains("https://HOST:9000"));
    }

    #[test]
    fn on_google_an_emulator_gets_no_credentials() {
        use GoogleConfigKey::{ApplicationCredentials, BaseUrl, SkipSignature};

        for (variables, expected) in [
            ("GOOGLE_APPLICATION_CREDENTIALS=/key.json", "/key.json - false"),
            ("STORAGE_EMULATOR_HOST=http://localhost:4443", "- http://localhost:4443 true"),
        ] {
            let builder = google(&BucketConfig::from_url("gs://b").unwrap(), &settings(variables)).unwrap().0;
            let keys = [ApplicationCredentials, BaseUrl, SkipSignature];
            assert_eq!(shown(keys.map(|key| builder.get_config_value(&key))), expected);
        }
    }

    #[test]
    fn on_azure_the_url_overrides_a_connection_string_and_that_overrides_other_variables() {
        use AzureConfigKey::{AccessKey, AccountName, Endpoint, SasKey, UseAzureCli, UseEmulator};

        let found = |url: &str, variables: &str| {
            let builder = azure(&BucketConfig::from_url(url).unwrap(), &settings(variables))?.0;
            let keys = [AccountName, AccessKey, SasKey, Endpoint, UseEmulator, UseAzureCli];
            Ok::<_, String>(shown(keys.map(|key| builder.get_config_value(&key))))
        };
        let keys = "AZURE_STORAGE_ACCOUNT=env AZURE_STORAGE_KEY=e";
        let string = |text: &str| format!("{keys} AZURE_STORAGE_CONNECTION_STRING={text}");
        let china = string("AccountName=a;AccountKey=k==;EndpointSuffix=cloud.invalid");
        let signed = string("BlobEndpoint=https://a.invalid/;SharedAccessSignature=sv=1&sig=x");
        for (url, variables, expected) in [
            ("az://c", keys, "env e - - false false"),
            (
                "az://c",
                "AZURE_STORAGE_ACCOUNT=env AZURE_STORAGE_SAS_TOKEN=sig=x",
                "env - sig=x - false false",
            ),
            ("az://c", "AZURE_STORAGE_ACCOUNT=env AZURE_STORAGE_AUTH_MODE=login", "env - - - false true"),
            ("az://c", &china, "a k== - https://a.blob.cloud.invalid false false"),
            ("az://c", &signed, " - sv=1&sig=x https://a.invalid false false"),
            ("az://c", &string("UseDevelopmentStorage=true"), "- - - - true false"),
            ("az://url:u@c", &china, "url u - - false false"),
        ] {
            assert_eq!(found(url, variables).as_deref(), Ok(expected), "{url} {variables}");
        }
        assert!(found("az://c", "").unwrap_err().contains("AZURE_STORAGE_ACCOUNT"));
    }
}
