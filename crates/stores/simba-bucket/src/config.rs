//! The URL: `s3://[KEY:SECRET@]BUCKET[/PREFIX][?endpoint=URL&region=NAME&ca=FILE]`, and the same with `gs`
//! and `az`.

use std::{fmt, path::PathBuf};

use object_store::path::Path;
use reqwest::Url;
use simba_backend::Namespace;
use simba_connect::{Password, StoreKind, StoreUrl, UrlError};

const KIND: StoreKind =
    StoreKind { name: "bucket", example: "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX" };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cloud {
    Amazon,
    Google,
    Azure,
}

impl Cloud {
    pub(crate) const fn scheme(self) -> &'static str {
        match self {
            Self::Amazon => "s3",
            Self::Google => "gs",
            Self::Azure => "az",
        }
    }
}

/// The location of the objects. Missing settings come from the environment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketConfig {
    pub(crate) cloud: Cloud,
    pub(crate) bucket: String,
    pub(crate) prefix: Path,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) login: Option<(String, Password)>,
    pub(crate) endpoint: Option<Url>,
    pub(crate) region: Option<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) legacy_certificates: bool,
}

/// Parses the URL of a server. It must have no login or query, which could hold a secret that is then shown.
pub(crate) fn endpoint(text: &str) -> Option<Url> {
    Url::parse(text)
        .ok()
        .filter(|url| ["http", "https"].contains(&url.scheme()) && !text.contains(['@', '?']))
}

impl BucketConfig {
    /// Parses a URL. Without a prefix the objects are below `simba`. With `legacy_certificates=off`, the
    /// store accepts only the certificates that rustls accepts.
    ///
    /// # Errors
    /// The URL is malformed, or has an unknown parameter. The error never shows a secret.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut url: StoreUrl<'_> = StoreUrl::read(KIND, url)?;
        let cloud: Cloud = match url.scheme {
            "s3" => Cloud::Amazon,
            "gs" => Cloud::Google,
            "az" => Cloud::Azure,
            _ => return Err(KIND.refuse("it begins with another scheme")),
        };

        let bucket: &str =
            url.place.split('/').next().and_then(|part| part.rsplit('@').next()).unwrap_or_default();
        if bucket.is_empty()
            || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        {
            return Err(KIND.refuse("a bucket's name has only letters, digits, dots, - and _, and a server belongs in ?endpoint=URL"));
        }

        let login = url.login()?.map(|(key, secret)| (key, Password(secret)));
        if cloud == Cloud::Google && login.is_some() {
            return Err(KIND.refuse("gs:// takes no login, but GOOGLE_APPLICATION_CREDENTIALS"));
        }

        let prefix = Path::parse(url.decoded_path()).map_err(|_| {
            KIND.refuse("the prefix has an empty part, a dot as a part, or a control character")
        })?;

        let server = |text: String| {
            endpoint(&text).ok_or_else(|| KIND.refuse("endpoint must be like https://HOST:9000"))
        };
        let config = Self {
            cloud,
            bucket: bucket.to_owned(),
            prefix: if prefix.as_ref().is_empty() { Path::from("simba") } else { prefix },
            namespace: None,
            login,
            endpoint: url.take_parameter("endpoint").map(server).transpose()?,
            region: if cloud == Cloud::Amazon { url.take_parameter("region") } else { None },
            ca: url.take_parameter("ca").map(PathBuf::from),
            legacy_certificates: url.take_legacy_certificates()?,
        };

        match url.parameters.first() {
            Some((name, _)) => {
                Err(KIND.unknown(name, "endpoint, ca, legacy_certificates, and region for s3://"))
            }
            None => Ok(config),
        }
    }

    simba_connect::config_setters!(namespace);

    /// The prefix of all keys.
    pub(crate) fn root(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{}/{namespace}.namespace", self.prefix),
            None => self.prefix.to_string(),
        }
    }
}

/// Without the login.
impl fmt::Display for BucketConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}/{}", self.cloud.scheme(), self.bucket, self.root())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_bucket_and_a_prefix_and_shows_no_secret() {
        for (url, place) in
            [("s3://b", "s3://b/simba"), ("gs://b/x/y/", "gs://b/x/y"), ("az://me:hunter2@c/x", "az://c/x")]
        {
            let config = BucketConfig::from_url(url).unwrap();
            assert_eq!(config.to_string(), place);
            assert!(!format!("{config:?}").contains("hunter2"));
        }

        for url in [
            "s3://",
            "s3://h:9000/b",
            "s3://b/../x",
            "gs://k:hunter2@b",
            "s3://b?secret=hunter2",
            "s3://b?endpoint=h",
            "az://c?endpoint=https://h?sig=hunter2",
            "az://c?region=x",
        ] {
            let error: String = BucketConfig::from_url(url).unwrap_err().to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
