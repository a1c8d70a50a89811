//! The canonical form of a URL, and its form without a login.

use super::usual_url::usual_url;

/// The parameters that decide how a client logs in and encrypts, and not which leases it finds.
pub(super) const FREE: [&str; 13] = [
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "channel_binding",
    "password",
    "passfile",
    "ssl-mode",
    "ssl-ca",
    "ca",
    "cert",
    "key",
    "legacy_certificates",
];

/// Returns a URL of the same leases that you can show: it has no login, and no parameters for logins or TLS.
///
/// All spellings of a Redis or MySQL URL give the same text, except for the order of hosts. If a malformed
/// URL does not show where its login ends, only the scheme remains.
///
/// ```
/// assert_eq!(simba::plain_url("postgres://app:secret@db/app?sslmode=require"), "postgres://db/app");
/// # #[cfg(feature = "redis")]
/// assert_eq!(simba::plain_url("valkeys://app:secret@leases:6379?db=2"), "redis://leases/2");
/// ```
#[must_use]
pub fn plain_url(url: &str) -> String {
    let url: String = canonical_url(url);
    let is_scheme = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "+-._".contains(c));
    let Some((scheme, rest)) = url.split_once(':').filter(|(scheme, _)| is_scheme(scheme)) else {
        // It may be a list such as `host=db password=secret`.
        return if url.contains(['=', '@']) { String::new() } else { url };
    };

    // These have no login, and an @ may be part of a path or a context.
    let has_host = rest.starts_with("//") && !rest.starts_with("///");
    if ["k8s", "kubernetes"].contains(&scheme) || scheme == "sqlite" && !has_host {
        return url;
    }

    let (slashes, rest) = rest.strip_prefix("//").map_or(("", rest), |rest| ("//", rest));
    let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
    if login.contains(['/', '?']) {
        return format!("{scheme}:{slashes}");
    }

    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let value = |name: &str| query.rsplit('&').find_map(|one| one.strip_prefix(name));
    // PostgreSQL names the database after the user if the URL does not name one.
    let user: &str = value("user=").or(login.split(':').next()).unwrap_or_default();
    let place: String = match place.split_once('/').unwrap_or((place, "")) {
        (hosts, "") if scheme.starts_with("postgres") && !user.is_empty() && value("dbname=").is_none() => {
            format!("{hosts}/{user}")
        }
        _ => place.to_owned(),
    };

    let is_shown = |parameter: &&str| {
        let name: &str = parameter.split('=').next().unwrap_or_default();
        let is_login: bool = name == "user" || name.contains("ssl");
        !name.is_empty() && !is_login && !FREE.contains(&name)
    };
    let query: String = certain_parameters(&url, query).filter(is_shown).collect::<Vec<_>>().join("&");
    format!("{scheme}:{slashes}{place}{}{query}", if query.is_empty() { "" } else { "?" })
}

/// The parameters before a password, and those after it that cannot be its rest behind an unescaped `&`.
fn certain_parameters<'a>(url: &str, query: &'a str) -> impl Iterator<Item = &'a str> {
    let mut follows_password = false;

    query.split('&').filter(move |parameter| {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let is_password =
            ["pass", "pwd", "secret"].iter().any(|part| name.to_ascii_lowercase().contains(part));
        follows_password |= is_password;

        // PostgreSQL accepts any name without a value.
        !follows_password || (!is_password && !value.is_empty() && crate::destination(url, None).is_some())
    })
}

/// Returns one spelling of a URL, which may keep the login. The control socket's name depends on it, so it
/// must not change.
pub(crate) fn canonical_url(url: &str) -> String {
    let usual: String = usual_url(url).unwrap_or_else(|_| simba_backend::trim_url(url).to_owned());
    #[cfg(feature = "mysql")]
    if let Ok(config) = simba_sql::mysql::MysqlConfig::from_url(&usual) {
        return config.plain_url();
    }
    #[cfg(feature = "redis")]
    if let Ok(config) = simba_redis::RedisConfig::from_url(url) {
        return config.plain_url();
    }
    usual
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_url_has_no_login() {
        for (url, plain) in [
            ("postgres://app:secret@db/app?sslmode=require&broadcast=off", "postgres://db/app?broadcast=off"),
            ("postgres://db/app?user=app&password=secret&sslpassword=secret", "postgres://db/app"),
            ("postgresql://app:secret@db", "postgresql://db/app"),
            ("postgres://app:secret@db?dbname=other", "postgres://db?dbname=other"),
            ("etcds://app:secret@a,b/space?cert=/c&key=/k", "etcds://a,b/space"),
            ("http://app:secret@a:2379", "etcd://a:2379"),
            ("zk://app:secret@a/x", "zk://a/x"),
            ("s3://key:secret@b/x?endpoint=http://h:9000&ca=/c", "s3://b/x?endpoint=http://h:9000"),
            ("postgres://app:sec/ret@db/app", "postgres://"),
            ("postgres://db/app?password=sec@ret", "postgres://"),
            ("mysql://app:sec@ret@db/app", "mysql://db/app"),
            ("sqlite:/a@b/simba.db", "sqlite:/a@b/simba.db"),
            ("k8s:billing?context=admin@prod", "k8s:billing?context=admin@prod"),
            ("memory:", "memory:"),
        ] {
            assert_eq!(plain_url(url), plain);
        }
    }
}
