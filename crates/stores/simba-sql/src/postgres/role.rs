//! Asks a server whether it is the primary, which one, whether a pooler is in between, and whether the URL's
//! choice of tables has reached it.

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::not_primary;

use super::{
    calls::MarkedClient, config::PostgresConfig, error::Error, failure::before, login_options::setting,
};

/// The settings that decide which tables a connection finds.
const CHOOSE_TABLES: [&str; 2] = ["search_path", "role"];

/// The start time tells a running server from its copies, whatever proxies are in between.
///
/// `set_config` without a value returns the one with which the server process has started. So `simba.direct`
/// is on only if this client's login has started it, even if a pooler repeats the login's options with `SET`.
const ASK: &str = "\
select concat(extract(epoch from pg_postmaster_start_time()), ' ', current_database()), pg_is_in_recovery()::text, \
    current_setting('transaction_read_only'), coalesce(set_config('simba.direct', null, true), ''), \
    current_setting('search_path'), current_setting('role')";

/// Finds a row if only this role is read-only, as for monitoring, and not the whole server or database.
const IS_VIEWER: &str = "\
select from pg_settings where name = 'default_transaction_read_only' and source in ('user', 'database user', 'client')";

/// Returns a value that distinguishes this primary from other servers.
pub(crate) async fn of_primary(config: &PostgresConfig, client: &MarkedClient) -> Result<String, Failure> {
    let refuse = |kind, what: &str| {
        Err(Failure::new(kind, Effect::None, format!("{}: {what}", config.display_name())))
    };
    let [server, is_standby, is_read_only, is_direct, settings @ ..] =
        ask(client).await.map_err(|error| before(config, &error))?;
    if is_direct == "on" {
        client.exchange.proved_direct();
    }

    if is_standby == "true" {
        return Err(standby(config));
    }
    if is_read_only == "on" && !client.query_typed(IS_VIEWER, &[]).await.is_ok_and(|rows| !rows.is_empty()) {
        let what = "the server does not allow writes, because default_transaction_read_only is on";
        return Err(not_primary(config.display_name(), what));
    }
    for (name, found) in CHOOSE_TABLES.iter().zip(&settings) {
        let plain = |text: &str| text.replace([' ', '"'], "");
        let wanted = setting(config.server.get_options().unwrap_or_default(), name);
        if let Some(wanted) = wanted.filter(|wanted| plain(wanted) != plain(found)) {
            let what = format!(
                "the URL's options set {name} to {wanted:?}, but the connection has {found:?}, so it could use the wrong tables; a \
                 pooler has dropped the options: connect directly, or run: alter role ROLE set {name} = {wanted}"
            );
            return refuse(FailureKind::Unsuitable, &what);
        }
    }
    Ok(server)
}

/// The failure of a login to a healthy standby.
pub(crate) fn standby(config: &PostgresConfig) -> Failure {
    not_primary(config.display_name(), "the server is a standby, which does not allow writes")
}

async fn ask(client: &MarkedClient) -> Result<[String; 6], Error> {
    let mut found: [String; 6] = Default::default();
    for row in client.query_typed(ASK, &[]).await? {
        for (index, text) in found.iter_mut().enumerate() {
            *text = row.try_get(index)?;
        }
    }
    Ok(found)
}
