//! Finds each cloud's endpoint and credentials: in the URL first, then where its own tools look.

use std::{path::PathBuf, str::FromStr, sync::Arc};

use object_store::{
    RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum, S3ConditionalPut},
    azure::{AzureConfigKey, MicrosoftAzureBuilder},
    gcp::{GoogleCloudStorageBuilder, GoogleConfigKey},
};
use reqwest::Url;

use crate::{
    BucketConfig,
    clients::{self, Clients},
    config::{Cloud, endpoint},
    http::Http,
    keys::{ExpiringKeys, KeySource},
    profile::{self, Settings},
};

/// The environment variables that are not empty.
pub(crate) fn environment() -> Settings {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    variables.filter(|(_, value)| !value.is_empty()).collect()
}

/// Returns the clients and their connections, without a request.
pub(crate) fn open(config: &BucketConfig, env: &Settings) -> Result<(Clients, Http), String> {
    // A retry could be refused because of the first try's success.
    let once = || RetryConfig { max_retries: 0, ..RetryConfig::default() };
    // The three builders share no trait.
    macro_rules! build {
        ($cloud:ident, $key:ident) => {{
            let (builder, http) = $cloud(config, env)?;
            let (config, env) = (config.clone(), env.clone());
            let find = move || {
                let (builder, http) = $cloud(&config, &env)?;
                let store = builder.with_retry(once()).with_http_connector(http.for_credentials()).build();
                Ok::<_, String>(Arc::clone(store.map_err(|error| error.to_string())?.credentials()))
            };
            find()?;

            let skips = builder.get_config_value(&$key::SkipSignature).unwrap_or_default().to_lowercase();
            let is_anonymous: bool = ["1", "true", "on", "yes", "y"].contains(&&*skips);

            let builder = builder.with_retry(once()).with_http_connector(http.clone());
            let build = move |provider| builder.clone().with_credentials(provider).build();
            Ok((clients::refreshed(http.for_credentials(), is_anonymous, find, build), http))
        }};
    }

    match config.cloud {
        Cloud::Amazon => build!(amazon, AmazonS3ConfigKey),
        Cloud::Google => build!(google, GoogleConfigKey),
        Cloud::Azure => build!(azure, AzureConfigKey),
    }
}

/// The server to which [`open`] sends its requests, as `HOST:PORT` and a path. It is empty for the cloud's
/// own one, and `None` if the settings are faulty.
pub(crate) fn address(config: &BucketConfig, env: &Settings) -> Option<String> {
    let server = match config.cloud {
        Cloud::Amazon => amazon(config, env).ok()?.0.get_config_value(&AmazonS3ConfigKey::S3Endpoint),
        Cloud::Google => google(config, env).ok()?.0.get_config_value(&GoogleConfigKey::BaseUrl),
        Cloud::Azure => {
            let (builder, _) = azure(config, env).ok()?;
            let value = |key| builder.get_config_value(&key);

            // Each account has its own containers.
            let account = value(AzureConfigKey::AccountName).unwrap_or_default();
            if value(AzureConfigKey::UseEmulator).is_some_and(|is_used| is_used == "true") {
                return Some(format!("emulator/{account}"));
            }
            value(AzureConfigKey::Endpoint).or(Some(format!("https://{account}.blob.core.windows.net")))
        }
    };

    let Some(server) = server else { return Some(String::new()) };
    let url = endpoint(&server)?;
    Some(format!("{}:{}{}", url.host_str()?, url.port_or_known_default()?, url.path().trim_end_matches('/')))
}

/// The bucket's own URL works as an endpoint, but leads to other objects than the plain one.
fn refuse_bucket_in(server: &Url, config: &BucketConfig, env: &Settings) -> Result<(), String> {
    const STYLE: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
    let BucketConfig { bucket, cloud, .. } = config;
    let style = env.get(STYLE).map(|style| style.to_ascii_lowercase());
    // Then the endpoint must name the bucket.
    if *cloud == Cloud::Amazon && matches!(style.as_deref(), Some("1" | "true" | "on" | "yes" | "y")) {
        return Ok(());
    }

    // On Azure the host names the account, or else an emulator's path does.
    let domain = server.domain().filter(|domain| domain.contains('.'));
    let has_account = *cloud == Cloud::Azure && domain.is_none();
    let mut path = server.path_segments().into_iter().flatten().skip(usize::from(has_account));
    let after_bucket = domain.and_then(|domain| domain.strip_prefix(bucket.as_str())?.strip_prefix('.'));
    let is_in_host = *cloud != Cloud::Azure && after_bucket.is_some_and(|rest| rest.matches('.').count() > 1);

    let exception = if path.any(|part| part == bucket) {
        String::new()
    } else if is_in_host && style.is_none() {
        format!(", or set {STYLE}=false if the server itself has that name")
    } else {
        return Ok(());
    };
    Err(format!(
        "the endpoint {server} contains the bucket's name, so nodes with the plain endpoint would use another store; remove \
         {bucket:?} from the endpoint on all nodes{exception}"
    ))
}

/// The variables with this prefix that `object_store` knows.
fn known<'a, K: FromStr>(env: &'a Settings, prefix: &'a str) -> impl Iterator<Item = (K, &'a String)> {
    let variables = env.iter().filter(move |(name, _)| name.starts_with(prefix));
    variables.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
}

fn first<'a>(settings: &'a Settings, names: &[&str]) -> Option<&'a String> {
    names.iter().find_map(|name| settings.get(*name))
}

fn server(config: &BucketConfig, env: &Settings, otherwise: Option<&String>) -> Result<Option<Url>, String> {
    let fault = "the endpoint in the environment or the profile must be like https://HOST:9000";
    let parse = |text: &String| endpoint(text).ok_or(fault.to_owned());
    let server = config.endpoint.clone().map(Ok).or_else(|| otherwise.map(parse)).transpose()?;
    server.iter().try_for_each(|server| refuse_bucket_in(server, config, env))?;
    Ok(server)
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
    let server = server(config, env, setting(&variables, &["s3.endpoint_url", "endpoint_url"]))?;
    let ca = config.ca.clone().or(setting(&["AWS_CA_BUNDLE"], &["ca_bundle"]).map(PathBuf::from));
    // A container's credentials have a link-local address too, and the switch does not apply to them.
    let has_metadata: bool = env.keys().any(|name| name.starts_with("AWS_CONTAINER_CREDENTIALS_"))
        || !env.get("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    // A token in the environment belongs to the environment's key.
    let variables = known(env, "AWS_").filter(|(key, _)| config.login.is_none() || *key != Key::Token);
    // A bucket with Object Lock refuses a write without a checksum. The AWS CLI has the same switch.
    let checksums = setting(&["AWS_REQUEST_CHECKSUM_CALCULATION"], &["request_checksum_calculation"]);
    let mut builder = AmazonS3Builder::new();
    if !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required")) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    builder = variables.fold(builder, |all, (key, value)| all.with_config(key, value));
    let no_profile = Settings::new();
    let has_login: bool =
        config.login.is_some() || first(env, &["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]).is_some();
    let keys: &Settings = if has_login { &no_profile } else { &profile };
    let http = Http::new(config, server.as_ref(), ca, has_metadata);
    let source = match profile::credential_command(keys) {
        Some(command) => Some(KeySource::Process(command.to_owned())),
        None if has_login || keys.contains_key("aws_access_key_id") => None,
        None => KeySource::container(env, &http)?,
    };
    if let Some(source) = source {
        builder = builder.with_credentials(Arc::new(ExpiringKeys::new(source)));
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
    Ok((builder.with_disable_bulk_delete(true), http))
}

fn google(config: &BucketConfig, env: &Settings) -> Result<(GoogleCloudStorageBuilder, Http), String> {
    let server = server(config, env, first(env, &["STORAGE_EMULATOR_HOST", "GOOGLE_BASE_URL"]))?;
    // Google's libraries send no credentials to an emulator.
    let is_emulator: bool = config.endpoint.is_none() && env.contains_key("STORAGE_EMULATOR_HOST");
    let builder = GoogleCloudStorageBuilder::new().with_skip_signature(is_emulator);
    // Other programs keep an account's address or its key in GOOGLE_SERVICE_ACCOUNT.
    let is_foreign =
        |value: &str| value.ends_with(".gserviceaccount.com") || value.trim_start().starts_with('{');
    let variables = known(env, "GOOGLE_")
        .filter(|(key, value)| *key != GoogleConfigKey::ServiceAccount || !is_foreign(value));
    let builder = variables.fold(builder, |all, (key, value)| all.with_config(key, value));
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
    // Other programs keep the endpoints of other services in AZURE_ENDPOINT. One for blobs names the account.
    let is_for_blobs = |url: &&String| {
        url.contains(".blob.")
            || account.is_some_and(|account| url.trim_end_matches('/').ends_with(&format!("/{account}")))
    };
    let server = server(
        config,
        env,
        named.or(in_other_cloud.as_ref()).or(all.get("AZURE_ENDPOINT").filter(is_for_blobs)),
    )?;
    let emulator = first(&all, &["usedevelopmentstorage", "AZURE_STORAGE_USE_EMULATOR"]);
    let key = login.1.or(first(&all, &["accountkey", "AZURE_STORAGE_KEY"]));
    if account.or(emulator).is_none() && (server.is_none() || key.is_some()) {
        return Err("the storage account is unknown; set AZURE_STORAGE_ACCOUNT".to_owned());
    }
    // Only a key signs the account's name, so an endpoint with a token needs none.
    let unnamed = emulator.is_none().then(String::new);
    let mut builder = MicrosoftAzureBuilder::new()
        .with_use_azure_cli(all.get("AZURE_STORAGE_AUTH_MODE").is_some_and(|mode| mode == "login"));
    builder = known(&all, "AZURE_")
        .filter(|(key, _)| *key != Key::Endpoint)
        .fold(builder, |all, (key, value)| all.with_config(key, value));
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
    let usual =
        || endpoint(&format!("https://{}.blob.core.windows.net", account.filter(|_| emulator.is_none())?));
    let http = Http::new(config, server.or_else(usual).as_ref(), config.ca.clone(), true);
    Ok((builder.with_container_name(&config.bucket), http))
}

/// These tests only read the settings of builders. They create no client and send no request.
#[cfg(test)]
mod tests {
    use simba_services::Directory;

    use super::*;

    /// Parses `NAME=VALUE` words.
    fn settings(words: &str) -> Settings {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn display<const N: usize>(values: [Option<String>; N]) -> String {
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
            Ok::<_, String>(display(keys.map(|key| builder.get_config_value(&key))))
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
            assert_eq!(display(keys.map(|key| builder.get_config_value(&key))), expected);
        }
    }

    #[test]
    fn on_google_the_address_of_an_account_is_no_file() {
        for (value, is_file) in [("/key.json", true), ("app@project.iam.gserviceaccount.com", false)] {
            let env = settings(&format!("GOOGLE_SERVICE_ACCOUNT={value}"));
            let builder = google(&BucketConfig::from_url("gs://b").unwrap(), &env).unwrap().0;
            assert_eq!(builder.get_config_value(&GoogleConfigKey::ServiceAccount).is_some(), is_file);
        }
    }

    #[test]
    fn on_azure_the_url_overrides_a_connection_string_and_that_overrides_other_variables() {
        use AzureConfigKey::{AccessKey, AccountName, Endpoint, SasKey, UseAzureCli, UseEmulator};

        let found = |url: &str, variables: &str| {
            let builder = azure(&BucketConfig::from_url(url).unwrap(), &settings(variables))?.0;
            let keys = [AccountName, AccessKey, SasKey, Endpoint, UseEmulator, UseAzureCli];
            Ok::<_, String>(display(keys.map(|key| builder.get_config_value(&key))))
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
            ("az://c", &format!("{keys} AZURE_ENDPOINT=https://env.openai.invalid"), "env e - - false false"),
            (
                "az://c",
                &format!("{keys} AZURE_ENDPOINT=https://env.blob.invalid"),
                "env e - https://env.blob.invalid false false",
            ),
            ("az://c", &china, "a k== - https://a.blob.cloud.invalid false false"),
            ("az://c", &signed, " - sv=1&sig=x https://a.invalid false false"),
            ("az://c", &string("UseDevelopmentStorage=true"), "- - - - true false"),
            ("az://url:u@c", &china, "url u - - false false"),
        ] {
            assert_eq!(found(url, variables).as_deref(), Ok(expected), "{url} {variables}");
        }
        assert!(found("az://c", "").unwrap_err().contains("AZURE_STORAGE_ACCOUNT"));
    }

    #[test]
    fn an_endpoint_with_the_name_of_its_bucket_is_refused() {
        for (url, style, is_refused) in [
            ("s3://leases?endpoint=http://minio.invalid:9000/leases", None, true),
            ("s3://leases?endpoint=http://minio.invalid:9000/leases/", Some("false"), true),
            ("s3://leases?endpoint=https://leases.s3.example.invalid", None, true),
            ("s3://leases?endpoint=https://leases.s3.example.invalid", Some("true"), false),
            ("s3://minio?endpoint=https://minio.storage.svc.invalid", Some("false"), false),
            ("s3://minio?endpoint=https://minio.example.invalid", None, false),
            ("gs://leases?endpoint=https://storage.invalid/leases", None, true),
            ("az://app?endpoint=https://app.blob.example.invalid/app", None, true),
            ("az://app?endpoint=https://app.blob.example.invalid", None, false),
            ("az://app?endpoint=http://127.0.0.1:10000/app", None, false),
            ("az://app?endpoint=http://127.0.0.1:10000/account/app", None, true),
        ] {
            let env = style
                .iter()
                .map(|style| ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST".to_owned(), (*style).to_owned()));
            let found = server(&BucketConfig::from_url(url).unwrap(), &env.collect(), None);
            assert_eq!(found.is_err(), is_refused, "{url} {style:?}");
        }
    }
}
