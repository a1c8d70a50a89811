//! Finds the master.
//!
//! Each new connection asks again, because a failover makes the earlier answer wrong. A Sentinel may be
//! behind, so the caller checks the role of the server that it names. In a Cluster all keys are in one slot,
//! and every node knows the slot's master.

use std::sync::Arc;

use redis::{Cmd, RedisConnectionInfo, RedisError, RedisResult, Value, aio::PubSub};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{Address, Counted, Demand, Endpoint, Link};

use crate::{
    commands::Commands,
    config::{RedisConfig, Topology},
    dial::{Dialed, dial},
    failure::{before, of_auth},
};

/// How a client logs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Login {
    /// Without a user: a Sentinel has no databases and, as a rule, not the users of the servers.
    Anonymous,
    /// As the user of the URL.
    User,
    /// As the user of the URL, in its database.
    UserInDatabase,
}

/// A connection for subscriptions, on which the driver logs in. It reports every refusal of a login as a
/// wrong password, so [`connect`] logs in by its own commands.
pub(crate) async fn subscriber(config: &RedisConfig, at: &Endpoint) -> Result<PubSub, Failure> {
    config
        .password_source
        .log_in(|password| async move { subscriber_as(&config.with_password(password), at).await })
        .await
}

async fn subscriber_as(config: &RedisConfig, at: &Endpoint) -> Result<PubSub, Failure> {
    let mut who = RedisConnectionInfo::default().set_skip_set_lib_name().set_db(config.db);
    if let Some((user, password)) = credentials(config, Login::UserInDatabase) {
        who = who.set_password(password);
        if let Some(user) = user {
            who = who.set_username(user);
        }
    }
    PubSub::new(&who, dial(config, at).await?).await.map_err(|error| before(config, &error))
}

/// The user, if there is one, and the password. A user can have none: then every password is right, also an
/// empty one.
fn credentials(config: &RedisConfig, login: Login) -> Option<(Option<&str>, &str)> {
    let user = config.user.as_deref();
    let password = config.password.as_ref().map(|password| &*password.0);
    let wanted = login != Login::Anonymous && (user.is_some() || password.is_some());
    wanted.then(|| (user, password.unwrap_or_default()))
}

/// Logs in, and selects the database. Both commands go out together.
async fn log_in(config: &RedisConfig, connection: &mut Commands, login: Login) -> Result<(), Failure> {
    let Some((user, password)) = credentials(config, login) else {
        return send_login(config, connection, login, None).await;
    };
    let with_user = redis::cmd("AUTH").arg(user).arg(password).to_owned();
    match send_login(config, connection, login, Some(&with_user)).await {
        // Redis 5 has no users.
        Err(failure) if user.is_some() && failure.message.contains("wrong number of arguments") => {
            let without = redis::cmd("AUTH").arg(password).to_owned();
            send_login(config, connection, login, Some(&without)).await
        }
        answered => answered,
    }
}

async fn send_login(
    config: &RedisConfig,
    connection: &mut Commands,
    login: Login,
    auth: Option<&Cmd>,
) -> Result<(), Failure> {
    let mut commands = redis::pipe();
    if let Some(auth) = auth {
        commands.add_command(auth.clone());
    }
    if login == Login::UserInDatabase && config.db != 0 {
        commands.cmd("SELECT").arg(config.db);
    }
    if commands.is_empty() {
        return Ok(());
    }

    let answers = commands.ignore_errors().query_async::<Vec<RedisResult<Value>>>(connection).await;
    for (index, answer) in answers.map_err(|error| before(config, &error))?.into_iter().enumerate() {
        let is_auth = auth.is_some() && index == 0;
        answer.map_err(|error| if is_auth { of_auth(config, &error) } else { before(config, &error) })?;
    }

    Ok(())
}

/// A connection to one server. The caller runs under the dialer, which limits the time.
pub(crate) async fn connect(config: &RedisConfig, at: &Endpoint, login: Login) -> Result<Dialed, Failure> {
    let attempt = |password| async move {
        let mut connection = Dialed::open(config, at).await?;
        log_in(&config.with_password(password), &mut connection.commands, login).await?;
        Ok(connection)
    };
    if login == Login::Anonymous { attempt(None).await } else { config.password_source.log_in(attempt).await }
}

/// The master, as a host of the URL names it.
#[derive(Clone)]
pub(crate) struct Master {
    pub(crate) at: Endpoint,
    /// Its address. In a Cluster its node id, because each node may name it by another address.
    pub(crate) id: String,
}

impl Master {
    fn at(at: Endpoint) -> Self {
        Self { id: at.to_string(), at }
    }
}

/// The present master, according to the first host that knows it.
pub(crate) async fn master(
    config: &Arc<RedisConfig>,
    link: &Link,
    demand: Demand,
) -> Result<Master, Failure> {
    link.hosts.dial(config.servers.len(), |index| ask(config, link, &config.servers[index], demand)).await
}

/// As [`master`], during a login to `at`. That server gets no second login, so `open` asks it.
pub(crate) async fn master_again(
    config: &Arc<RedisConfig>,
    link: &Link,
    at: &Endpoint,
    open: &Commands,
    demand: Demand,
) -> Result<Master, Failure> {
    let attempt = |index: usize| async move {
        let host = &config.servers[index];
        if config.topology == Topology::Cluster && link.dialer().is_same_address(host, at, demand).await {
            ask_cluster(config, host, &mut open.clone()).await
        } else {
            ask(config, link, host, demand).await
        }
    };
    link.hosts.dial(config.servers.len(), attempt).await
}

/// The present master, according to one host.
pub(crate) async fn ask(
    config: &Arc<RedisConfig>,
    link: &Link,
    at: &Endpoint,
    demand: Demand,
) -> Result<Master, Failure> {
    if config.topology == Topology::Alone {
        return Ok(Master::at(at.clone()));
    }

    let login = || log_in_and_ask(Arc::clone(config), at.clone());
    link.dialer().log_in_by_name(at, demand.fresh(), login).await.map(Counted::into_answer)
}

async fn log_in_and_ask(config: Arc<RedisConfig>, at: Endpoint) -> Result<Master, Failure> {
    if let Topology::Sentinel(master) = &config.topology {
        return ask_sentinel(&config, &at, master).await.map(Master::at);
    }

    let mut connection = connect(&config, &at, Login::User).await?;
    ask_cluster(&config, &at, &mut connection.commands).await
}

async fn ask_sentinel(config: &RedisConfig, at: &Endpoint, master: &str) -> Result<Endpoint, Failure> {
    let mut question = redis::cmd("SENTINEL");
    question.arg("get-master-addr-by-name").arg(master);

    let mut connection = connect(config, at, Login::Anonymous).await?;
    let mut answer: Result<Option<(String, u16)>, RedisError> =
        question.query_async(&mut connection.commands).await;

    // A Sentinel that wants a password usually has that of the servers. Only a Sentinel that asks for it gets
    // it.
    let has_password: bool = config.password.is_some() || config.password_source.is_set();
    if has_password && answer.as_ref().is_err_and(|error| error.code() == Some("NOAUTH")) {
        let commands: &Commands = &connection.commands;
        config
            .password_source
            .log_in(|password| log_in_to_sentinel(config.with_password(password), commands.clone()))
            .await?;
        answer = question.query_async(&mut connection.commands).await;
    }

    let found = answer.map_err(|error| before(config, &error))?;
    found.map(|(host, port)| Endpoint::Tcp(Address { host, port })).ok_or_else(|| {
        let text = format!(
            "{}: unknown master; list them with `redis-cli -p PORT sentinel masters`",
            config.shown()
        );
        Failure::new(FailureKind::Unsuitable, Effect::None, text)
    })
}

async fn log_in_to_sentinel(config: RedisConfig, mut commands: Commands) -> Result<(), Failure> {
    match log_in(&config, &mut commands, Login::User).await {
        // One with `requirepass` knows no users.
        Err(failure) if failure.kind == FailureKind::Denied && config.user.is_some() => {
            log_in(&RedisConfig { user: None, ..config }, &mut commands, Login::User).await
        }
        logged_in => logged_in,
    }
}

async fn ask_cluster(
    config: &RedisConfig,
    at: &Endpoint,
    commands: &mut Commands,
) -> Result<Master, Failure> {
    let mut questions = redis::pipe();
    questions.cmd("CLUSTER").arg("KEYSLOT").arg(format!("{}s:", config.prefix())).cmd("CLUSTER").arg("SLOTS");
    let answers = questions.ignore_errors().query_async(commands).await;
    let answers =
        answers.and_then(|(slot, slots): (RedisResult<i64>, RedisResult<Value>)| Ok((slot?, slots?)));
    let (slot, slots) = answers.map_err(|error| before(config, &error))?;
    owner_of(&slots, slot, at).ok_or_else(|| {
        let text = format!("{}: {at} currently knows no master; retrying", config.shown());
        Failure::new(FailureKind::Busy, Effect::None, text)
    })
}

/// The master of a slot by the reply of `CLUSTER SLOTS`: ranges of slots, each with its master first.
fn owner_of(slots: &Value, slot: i64, asked: &Endpoint) -> Option<Master> {
    let Value::Array(ranges) = slots else { return None };
    let text = |value: &Value| redis::from_redis_value_ref::<String>(value).ok();

    ranges.iter().find_map(|range| {
        let Value::Array(parts) = range else { return None };
        let [Value::Int(from), Value::Int(to), Value::Array(node), ..] = parts.as_slice() else {
            return None;
        };
        let [host, Value::Int(port), id @ ..] = node.as_slice() else { return None };
        if !(*from..=*to).contains(&slot) {
            return None;
        }

        // An empty host means the node that was asked. A node that should announce a host name, and has none,
        // gives "?".
        let host = match (text(host).filter(|host| !["", "?"].contains(&host.as_str())), asked) {
            (Some(host), _) => host,
            (None, Endpoint::Tcp(asked)) => asked.host.clone(),
            (None, Endpoint::Socket(_)) => return None,
        };
        let at = Endpoint::Tcp(Address { host, port: u16::try_from(*port).ok()? });
        Some(Master { id: id.first().and_then(text).unwrap_or_else(|| at.to_string()), at })
    })
}
