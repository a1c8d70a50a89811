//! Finds the master.
//!
//! Each new connection asks again, because a failover makes the earlier answer wrong. A Sentinel may be
//! behind, so the caller checks the role of the server that it names. In a Cluster all keys are in one slot,
//! and every node knows the slot's master.

use std::sync::Arc;

use redis::{Cmd, RedisConnectionInfo, RedisError, RedisResult, Value, aio::PubSub};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Address, Counted, Demand, Endpoint, Link};

use crate::{
    cluster::{Answer, KnownNodes, Node},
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

/// As [`connect`], to a master that a Sentinel or a node has named. A failure has its address, which the URL
/// lacks.
pub(crate) async fn connect_to_master(config: &RedisConfig, at: &Endpoint) -> Result<Dialed, Failure> {
    connect(config, at, Login::UserInDatabase).await.map_err(|failure| {
        let message =
            failure.message.replacen(&config.display_name(), &config.display_name_with_master(at), 1);
        Failure { message, ..failure }
    })
}

/// The current master, according to the first host that knows it.
pub(crate) async fn master(
    config: &Arc<RedisConfig>,
    link: &Link,
    known: &KnownNodes,
    demand: Demand,
) -> Result<Node, Failure> {
    first_answer(config, link, known, |host| async move { ask(config, link, &host, demand).await }).await
}

/// As [`master`], during a login to `at`. That server gets no second login, so `open` asks it.
pub(crate) async fn master_again(
    config: &Arc<RedisConfig>,
    link: &Link,
    known: &KnownNodes,
    at: &Endpoint,
    open: &Commands,
    demand: Demand,
) -> Result<Node, Failure> {
    let ask_host = |host: Endpoint| async move {
        if config.topology == Topology::Cluster && link.dialer().is_same_address(&host, at, demand).await {
            ask_cluster(config, &host, &mut open.clone()).await
        } else {
            ask(config, link, &host, demand).await
        }
    };
    first_answer(config, link, known, ask_host).await
}

/// Asks the hosts of the URL, and then the other [nodes of the Cluster](crate::cluster).
async fn first_answer<F: Future<Output = Result<Answer, Failure>>>(
    config: &RedisConfig,
    link: &Link,
    known: &KnownNodes,
    ask_host: impl Fn(Endpoint) -> F,
) -> Result<Node, Failure> {
    let listed = config.servers.len();
    let hosts = [config.servers.clone(), known.beside(&config.servers)].concat();

    let attempt = |index: usize| {
        let host = &hosts[index];
        let asked = ask_host(host.clone());
        async move {
            if index < listed {
                return asked.await;
            }

            // Whatever another server at that address says, it says nothing about the URL.
            let why = match asked.await {
                Ok(answer) if known.is_same_cluster(&answer) => return Ok(answer),
                Ok(_) => format!("{}: {host} now belongs to another Cluster", config.display_name()),
                Err(failure) => failure.message,
            };
            Err(Failure::new(FailureKind::Unreachable, Effect::None, why))
        }
    };

    let answer = link.hosts.dial_with_fallbacks(listed, hosts.len() - listed, attempt).await?;
    known.remember(answer.nodes);
    Ok(answer.master)
}

/// The current master, according to one host.
pub(crate) async fn ask(
    config: &Arc<RedisConfig>,
    link: &Link,
    at: &Endpoint,
    demand: Demand,
) -> Result<Answer, Failure> {
    if config.topology == Topology::Alone {
        return Ok(Answer::only(at.clone()));
    }

    let login = || log_in_and_ask(Arc::clone(config), at.clone());
    link.dialer().log_in_by_name(at, demand.fresh(), login).await.map(Counted::into_answer)
}

async fn log_in_and_ask(config: Arc<RedisConfig>, at: Endpoint) -> Result<Answer, Failure> {
    if let Topology::Sentinel(master) = &config.topology {
        return ask_sentinel(&config, &at, master).await.map(Answer::only);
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
            config.display_name()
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
) -> Result<Answer, Failure> {
    let mut questions = redis::pipe();
    questions.cmd("CLUSTER").arg("KEYSLOT").arg(format!("{}s:", config.prefix())).cmd("CLUSTER").arg("SLOTS");
    let answers = questions.ignore_errors().query_async(commands).await;
    let answers =
        answers.and_then(|(slot, slots): (RedisResult<i64>, RedisResult<Value>)| Ok((slot?, slots?)));
    let (slot, slots) = answers.map_err(|error| before(config, &error))?;
    Answer::of_slots(&slots, slot, at).ok_or_else(|| {
        let text = format!("{}: {at} currently knows no master; retrying", config.display_name());
        Failure::new(FailureKind::Busy, Effect::None, text)
    })
}
