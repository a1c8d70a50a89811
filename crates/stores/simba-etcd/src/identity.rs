//! The identity of the store: the key `i`.
//!
//! Members with default peer settings form clusters of the same cluster id, so that id does not tell two
//! clusters apart.

use std::{sync::Arc, time::Duration};

use simba_backend::{Failure, Finding, Identity, IdentityState, StoreId};
use simba_connect::{Address, Counted, Deadline, Demand, Need, Purpose, identity, other_store};

use crate::{
    config::EtcdConfig,
    connection::{Connection, call, reach},
    context::Context,
    failure::{Fault, before},
    layout::Layout,
    rpc::{Client, KeyValue, RangeRequest, TxnRequest, behind, get, get_range, made_at, put, read_at},
};

pub(crate) async fn identify(
    context: &Context,
    connection: &Connection,
    new: Option<StoreId>,
    limit: Duration,
) -> Result<Identity, Failure> {
    let config = &context.config;
    let deadline = Deadline::after(limit);
    let state = call(connection, limit, |client| find(&context.layout, client, new)).await?;
    let split = compare_hosts(connection, Need::Most { own: state.id() }, deadline.left() / 2).await;
    let hosts: Vec<_> = config.addresses.iter().map(ToString::to_string).collect();
    let place = format!("etcd://{}, keys {}*", hosts.join(","), config.prefix());
    Ok(identity(place, state, split))
}

pub(crate) async fn replace(
    context: &Context,
    connection: &Connection,
    new: StoreId,
    limit: Duration,
) -> Result<(), Failure> {
    let write = |mut client: Client| async move {
        client.txn(vec![put(&context.layout.identity(), new.to_string(), 0)]).await?;
        Ok::<(), Fault>(())
    };
    call(connection, limit, write).await
}

/// Reads the identity. A store without one gets `new` in the same transaction.
async fn find(layout: &Layout, mut client: Client, new: Option<StoreId>) -> Result<IdentityState, Fault> {
    let key = layout.identity();
    let records = layout.records_like("");
    let range_end = behind(&records);
    let first_record = RangeRequest { key: records.into(), range_end, limit: 1, ..RangeRequest::default() };
    let read = vec![get_range(first_record), get(&key)];

    let request = match new {
        Some(new) => TxnRequest {
            compare: vec![made_at(&key, 0)],
            success: vec![read[0].clone(), put(&key, new.to_string(), 0)],
            failure: read,
        },
        None => TxnRequest { success: read, ..TxnRequest::default() },
    };
    let response = client.call(request).await?;

    let is_empty = read_at(&response.responses, 0).is_empty();
    let found = if new.is_some() && response.succeeded {
        new
    } else {
        read_at(&response.responses, 1).first().map(parse).transpose()?
    };
    Ok(IdentityState::of(found, new, is_empty))
}

fn parse(kv: &KeyValue) -> Result<StoreId, &'static str> {
    let text = std::str::from_utf8(&kv.value).ok().and_then(|text| text.parse().ok());
    text.ok_or("the store's identity has an unknown format")
}

/// Compares the members of the URL.
pub(crate) async fn compare_hosts(connection: &Connection, need: Need, limit: Duration) -> Option<Finding> {
    let demand = Demand::new(Purpose::Survey, limit);
    let ask = |at: Address| {
        let connector = Arc::clone(connection.connector());
        async move { connector.log_in(&at, demand, of_member).await.map(Counted::into_answer) }
    };

    let addresses = &connection.connector().config.addresses;
    let asks: Vec<_> = addresses.iter().map(|at| (at.to_string(), ask(at.clone()))).collect();
    other_store(asks.into_iter(), need, limit).await
}

/// The read needs a majority. So a member of the same cluster returns what was written before.
async fn of_member(config: Arc<EtcdConfig>, at: Address) -> Result<Option<StoreId>, Failure> {
    let mut client = reach(&config, &at, false).await?;
    let key = Layout::new(config.prefix()).identity().into();
    let read = client.call(RangeRequest { key, ..RangeRequest::default() }).await;
    let read = read.map_err(|error| before(&config, &error))?;
    Ok(read.kvs.first().and_then(|kv| parse(kv).ok()))
}
