//! Finds the master.
//!
//! Each new connection asks again, because a failover makes the earlier answer wrong. A Sentinel may be behind, so the caller
//! checks the role of the server that it names. In a Cluster all keys are in one slot, and every node knows the slot's master.

use std::path::Path;

use redis::{
    Client, ClientTlsConfig, Cmd, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, RedisConnectionInfo,
    RedisError, RedisResult, TlsCertificates, Value,
    aio::MultiplexedConnection,
    io::tcp::{TcpSettings, socket2::TcpKeepalive},
};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{Address, CertificateCheck, Endpoint, Hosts, SIGNS_OF_LIFE};

use crate::{
    config::{RedisConfig, Tls, Topology},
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

/// A client of one server, which logs in by itself. It reports every refusal of a login as a wrong password, so [`connect`] logs in by
/// its own commands.
pub(crate) fn client(config: &RedisConfig, at: &Endpoint, login: Login) -> Result<Client, Failure> {
    let failed = |error: RedisError| before(config, &error);
    let addr = match at {
        Endpoint::Socket(path) => ConnectionAddr::Unix(path.clone()),
        Endpoint::Tcp(Address { host, port }) => match &config.tls {
            None => ConnectionAddr::Tcp(host.clone(), *port),
            Some(tls) => {
                let insecure = tls.check == CertificateCheck::Nothing;
                ConnectionAddr::TcpTls { host: host.clone(), port: *port, insecure, tls_params: None }
            }
        },
    };
    let mut who = RedisConnectionInfo::default().set_skip_set_lib_name();
    if login == Login::UserInDatabase {
        who = who.set_db(config.db);
    }
    if let Some((user, password)) = credentials(config, login) {
        who = who.set_password(password);
        if let Some(user) = user {
            who = who.set_username(user);
        }
    }
    let info: ConnectionInfo = addr.into_connection_info().map_err(failed)?;
    let signs_of_life = TcpKeepalive::new().with_time(SIGNS_OF_LIFE).with_interval(SIGNS_OF_LIFE);
    let socket = TcpSettings::default().set_nodelay(true).set_keepalive(signs_of_life);
    let info = info.set_tcp_settings(socket).set_redis_settings(who);
    match &config.tls {
        Some(tls) => encrypted(info, tls)?.map_err(failed),
        None => Client::open(info).map_err(failed),
    }
}

fn encrypted(info: ConnectionInfo, tls: &Tls) -> Result<RedisResult<Client>, Failure> {
    // A program with two providers would panic at the first connection. If one is set already, it stays.
    drop(simba_store::cryptography().install_default());
    let root_cert = tls.files.ca.as_deref().map(read).transpose()?;
    let client_tls = match &tls.files.identity {
        Some((cert, key)) => Some(ClientTlsConfig { client_cert: read(cert)?, client_key: read(key)? }),
        None => None,
    };
    let client = Client::build_with_tls(info, TlsCertificates { client_tls, root_cert });
    if tls.check != CertificateCheck::Authority {
        return Ok(client);
    }
    // The library forgets this while it reads the files.
    Ok(client.and_then(|client| {
        let info = client.get_connection_info().clone();
        let mut addr = info.addr().clone();
        addr.set_danger_accept_invalid_hostnames(true);
        Client::open(info.set_addr(addr))
    }))
}

/// The user, if there is one, and the password. A user can have none: then every password is right, also an empty one.
fn credentials(config: &RedisConfig, login: Login) -> Option<(Option<&str>, &str)> {
    let (user, password) = (config.user.as_deref(), config.password.as_deref());
    let wanted = login != Login::Anonymous && (user.is_some() || password.is_some());
    wanted.then(|| (user, password.unwrap_or_default()))
}

/// Logs in, and selects the database. Both commands go out together.
async fn log_in(
    config: &RedisConfig,
    connection: &mut MultiplexedConnection,
    login: Login,
) -> Result<(), Failure> {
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
    connection: &mut MultiplexedConnection,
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

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    simba_store::read_file(path).map_err(|error| {
        let text = format!("cannot read the file {}: {error}", path.display());
        Failure::new(FailureKind::Unsuitable, Effect::None, text)
    })
}

/// A connection to one server. The caller limits the time.
pub(crate) async fn connect(
    config: &RedisConfig,
    at: &Endpoint,
    login: Login,
) -> Result<MultiplexedConnection, Failure> {
    let client = client(config, at, Login::Anonymous)?;
    let settings =
        redis::AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
    let connection = client.get_multiplexed_async_connection_with_config(&settings).await;
    let mut connection = connection.map_err(|error| before(config, &error))?;
    log_in(config, &mut connection, login).await?;
    Ok(connection)
}

/// The master, as a host of the URL names it.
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
pub(crate) async fn master(config: &RedisConfig, hosts: &Hosts) -> Result<Master, Failure> {
    hosts.dial(config.servers.len(), |index| ask(config, &config.servers[index])).await
}

/// The present master, according to one host.
pub(crate) async fn ask(config: &RedisConfig, at: &Endpoint) -> Result<Master, Failure> {
    match &config.topology {
        Topology::Alone => Ok(Master::at(at.clone())),
        Topology::Sentinel(master) => ask_sentinel(config, at, master).await.map(Master::at),
        Topology::Cluster => ask_cluster(config, at).await,
    }
}

async fn ask_sentinel(config: &RedisConfig, at: &Endpoint, master: &str) -> Result<Endpoint, Failure> {
    let mut question = redis::cmd("SENTINEL");
    question.arg("get-master-addr-by-name").arg(master);
    let mut connection = connect(config, at, Login::Anonymous).await?;
    let mut answer: Result<Option<(String, u16)>, RedisError> = question.query_async(&mut connection).await;
    // A Sentinel that wants a password usually has that of the servers. Only a Sentinel that asks for it gets it.
    if config.password.is_some() && answer.as_ref().is_err_and(|error| error.code() == Some("NOAUTH")) {
        match log_in(config, &mut connection, Login::User).await {
            // One with `requirepass` knows no users.
            Err(failure) if failure.kind == FailureKind::Denied && config.user.is_some() => {
                let auth = redis::cmd("AUTH").arg(&config.password).to_owned();
                send_login(config, &mut connection, Login::User, Some(&auth)).await?;
            }
            logged_in => logged_in?,
        }
        answer = question.query_async(&mut connection).await;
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

async fn ask_cluster(config: &RedisConfig, at: &Endpoint) -> Result<Master, Failure> {
    let mut connection = connect(config, at, Login::User).await?;
    let mut questions = redis::pipe();
    questions.cmd("CLUSTER").arg("KEYSLOT").arg(format!("{}s:", config.prefix())).cmd("CLUSTER").arg("SLOTS");
    let answers = questions.ignore_errors().query_async(&mut connection).await;
    let answers =
        answers.and_then(|(slot, slots): (RedisResult<i64>, RedisResult<Value>)| Ok((slot?, slots?)));
    let (slot, slots) = answers.map_err(|error| before(config, &error))?;
    owner_of(&slots, slot, at).ok_or_else(|| {
        let text = format!("{}: {at} knows no master now; retrying", config.shown());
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
        // No host stands for the one that was asked. A node that should announce a host name, and has none, gives "?".
        let host = match (text(host).filter(|host| !["", "?"].contains(&host.as_str())), asked) {
            (Some(host), _) => host,
            (None, Endpoint::Tcp(asked)) => asked.host.clone(),
            (None, Endpoint::Socket(_)) => return None,
        };
        let at = Endpoint::Tcp(Address { host, port: u16::try_from(*port).ok()? });
        Some(Master { id: id.first().and_then(text).unwrap_or_else(|| at.to_string()), at })
    })
}
