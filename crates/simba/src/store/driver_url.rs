//! URLs that name a Python driver, as SQLAlchemy writes them: `postgresql+asyncpg://app@db/app?ssl=require`.
//!
//! A connection is never less protected than that of the driver. A parameter that is not known here stays, so
//! that the store refuses it.

use crate::error::Error;

/// A list, because a scheme such as `mysql+tls` must not lose its second half.
const DRIVERS: [(&[&str], &[&str]); 3] = [
    (
        &["postgresql", "postgres"],
        &["asyncpg", "psycopg", "psycopg_async", "psycopg2", "psycopg2cffi", "pg8000"],
    ),
    (
        &["mysql", "mariadb"],
        &["pymysql", "aiomysql", "asyncmy", "cymysql", "mysqldb", "mysqlconnector", "mariadbconnector"],
    ),
    (&["sqlite"], &["aiosqlite", "pysqlite"]),
];

/// Parameters that tune the driver. None of them selects a database or adds security.
const TUNING: [&str; 15] = [
    "async_fallback",
    "autocommit",
    "binary_prefix",
    "command_timeout",
    "compress",
    "connect_timeout",
    "local_infile",
    "max_cached_statement_lifetime",
    "prepare_threshold",
    "prepared_statement_cache_size",
    "read_timeout",
    "statement_cache_size",
    "timeout",
    "use_unicode",
    "write_timeout",
];

/// The names and values after the question mark, not decoded.
struct Parameters(Vec<(String, String)>);

impl Parameters {
    fn has(&self, prefix: &str) -> bool {
        self.0.iter().any(|(name, _)| name.starts_with(prefix))
    }

    fn take(&mut self, wanted: &str) -> Vec<String> {
        self.0.extract_if(.., |(name, _)| name == wanted).map(|(_, value)| value).collect()
    }

    fn add(&mut self, name: &str, value: impl Into<String>) {
        self.0.push((name.to_owned(), value.into()));
    }

    fn take_switch(&mut self, name: &str) -> Result<Option<bool>, Error> {
        let switch = |value: String| match &*value.to_ascii_lowercase() {
            "true" | "1" | "yes" | "on" => Ok(true),
            "false" | "0" | "no" | "off" => Ok(false),
            _ => Err(Error::Url(format!("{name} in the store URL must be true or false").into())),
        };
        self.take(name).pop().map(switch).transpose()
    }
}

/// Returns the URL in Simba's form, or `None` if it names no driver. `variable` reads the environment.
pub(super) fn without_driver(
    url: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<String>, Error> {
    let Some((scheme, rest)) = url.split_once("://") else { return Ok(None) };
    let (kind, driver) = scheme.split_once('+').unwrap_or_default();
    if !DRIVERS.iter().any(|(kinds, drivers)| kinds.contains(&kind) && drivers.contains(&driver)) {
        return Ok(None);
    }

    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let pairs =
        query.split('&').filter(|one| !one.is_empty()).map(|one| one.split_once('=').unwrap_or((one, "")));
    let is_tuning =
        |name: &str| TUNING.contains(&name) && !(name == "connect_timeout" && kind.starts_with("postgres"));
    let used = pairs.filter(|(name, _)| !is_tuning(name));
    let mut parameters = Parameters(used.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());

    match kind {
        "postgresql" | "postgres" => postgres(&mut parameters, variable),
        "mysql" | "mariadb" => mysql(&mut parameters, driver)?,
        _ => {}
    }

    let query: Vec<String> = parameters.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
    Ok(Some(format!("{kind}://{place}{}{}", if query.is_empty() { "" } else { "?" }, query.join("&"))))
}

fn postgres(parameters: &mut Parameters, variable: impl Fn(&str) -> Option<String>) {
    // asyncpg also takes `verify_full`.
    for mode in parameters.take("ssl") {
        parameters.add("ssl", mode.replace('_', "-"));
    }

    let variables = ["PGSSLMODE", "PGREQUIRESSL", "PGSSLROOTCERT", "PGSERVICE"];
    if !parameters.has("ssl") && variables.iter().all(|name| variable(name).is_none()) {
        parameters.add("sslmode", "prefer");
    }

    // SQLAlchemy repeats `host=NAME:PORT` for each server.
    let hosts: Vec<String> = parameters.take("host").iter().map(|host| host.replace("%3A", ":")).collect();
    let (names, ports): (Vec<&str>, Vec<Option<&str>>) = hosts
        .iter()
        .map(|host| match host.split_once(':') {
            Some((name, port)) if port.parse::<u16>().is_ok() => (name, Some(port)),
            _ => (host.as_str(), None),
        })
        .unzip();

    if !names.is_empty() {
        parameters.add("host", names.join(","));
    }
    if ports.iter().any(Option::is_some) {
        parameters.add("port", ports.iter().map(|port| port.unwrap_or("5432")).collect::<Vec<_>>().join(","));
    }
}

fn mysql(parameters: &mut Parameters, driver: &str) -> Result<(), Error> {
    let is_disabled = parameters.take_switch("ssl_disabled")? == Some(true);
    let is_wanted = parameters.take_switch("ssl")?;
    let checks_issuer = parameters.take_switch("ssl_verify_cert")?;
    let checks_name =
        parameters.take_switch("ssl_verify_identity")?.max(parameters.take_switch("ssl_check_hostname")?);
    let has_ca = parameters.has("ssl_ca");

    // With a CA, PyMySQL and its descendants check the host name by default.
    let checks_name_by_default = has_ca && ["pymysql", "aiomysql", "asyncmy", "cymysql"].contains(&driver);
    // The system's CAs prove nothing without the name.
    let mode = if checks_name.unwrap_or(checks_name_by_default) || checks_issuer == Some(true) && !has_ca {
        "verify_identity"
    } else if is_wanted == Some(true) || checks_issuer.or(checks_name).is_some() {
        // With a CA this means `verify_ca`.
        "required"
    } else if is_disabled || is_wanted == Some(false) {
        "disabled"
    } else if parameters.has("ssl") || parameters.has("tls") || parameters.has("useSSL") {
        return Ok(());
    } else {
        "preferred"
    };

    parameters.add("ssl-mode", mode);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::url::canonical_url;

    fn usual(url: &str) -> Option<String> {
        without_driver(url, |_| None).unwrap()
    }

    #[test]
    fn a_driver_changes_neither_the_store_nor_the_protection() {
        for (scheme, written, meant) in [
            ("postgresql+psycopg", "", "sslmode=prefer"),
            ("postgresql+psycopg2", "sslmode=require&connect_timeout=3", "sslmode=require&connect_timeout=3"),
            ("postgresql+asyncpg", "ssl=verify_full&prepared_statement_cache_size=0", "ssl=verify-full"),
            ("postgresql+asyncpg", "host=a%3A6000&host=b", "sslmode=prefer&host=a,b&port=6000,5432"),
            ("postgresql+asyncpg", "host=%2Frun%2Fpg", "sslmode=prefer&host=%2Frun%2Fpg"),
            ("mysql+pymysql", "charset=utf8mb4&connect_timeout=3", "charset=utf8mb4&ssl-mode=preferred"),
            ("mysql+pymysql", "ssl_ca=/ca", "ssl_ca=/ca&ssl-mode=verify_identity"),
            ("mysql+aiomysql", "ssl_ca=/ca&ssl_check_hostname=false", "ssl_ca=/ca&ssl-mode=required"),
            ("mariadb+pymysql", "ssl_verify_identity=True", "ssl-mode=verify_identity"),
            ("mysql+mysqlconnector", "ssl_verify_cert=1", "ssl-mode=verify_identity"),
            ("mysql+mysqldb", "ssl_mode=VERIFY_CA&ssl_ca=/ca", "ssl_mode=VERIFY_CA&ssl_ca=/ca"),
            ("mariadb+mariadbconnector", "ssl=true", "ssl-mode=required"),
            ("mysql+pymysql", "ssl_disabled=true", "ssl-mode=disabled"),
            ("mysql+pymysql", "ssl_cipher=x", "ssl_cipher=x"),
        ] {
            let (kind, _) = scheme.split_once('+').unwrap();
            let url = usual(&format!("{scheme}://app:a+b@db/app?{written}"));
            assert_eq!(url, Some(format!("{kind}://app:a+b@db/app?{meant}")));
        }
        assert_eq!(usual("sqlite+aiosqlite:////var/simba.db").as_deref(), Some("sqlite:////var/simba.db"));
        assert_eq!(
            canonical_url("mysql+pymysql://app@db/app"),
            canonical_url("mysql://app@db/app?ssl-mode=preferred")
        );
    }

    #[test]
    fn a_parameter_that_may_require_tls_is_never_dropped() {
        assert_eq!(usual("mysql+tls://app@db/app"), None);
        assert!(without_driver("mysql+pymysql://app@db/app?ssl_verify_cert=required", |_| None).is_err());
        let strict = |name: &str| (name == "PGSSLMODE").then(|| "verify-full".to_owned());
        let url = without_driver("postgresql+asyncpg://app@db/app", strict).unwrap();
        assert_eq!(url.as_deref(), Some("postgresql://app@db/app"));
    }
}
