//! Calls for operators: list leases, release one by force, and raise its token. An eviction closes a session;
//! see `session.rs`.

use std::time::Duration;

use simba_backend::{FencingToken, Forced, HeldRecord, InspectQuery, Inspection, LeaseName, LeaseRecord};
use simba_connect::Era;

use crate::{
    clock::wall_millis,
    context::Context,
    failure::Fault,
    layout::session_of,
    lease::{own, record_release},
    owners::{OwnerSession, owners},
    records::{LastTerm, name, token},
    rpc::{
        Client, RangeRequest, TxnRequest, behind, delete, exists, get, get_range, made_at, nested, put,
        read_at, when, written_at,
    },
};

pub(crate) async fn inspect(
    context: &Context,
    mut client: Client,
    query: &InspectQuery,
) -> Result<Inspection, Fault> {
    let all = context.layout.records_like(&query.prefix);
    let wanted = i64::from(query.limit.max(1));
    let first = match &query.after {
        // Appending a zero byte gives the next possible key.
        Some(after) if after.as_str() >= query.prefix.as_str() => format!("{all}{after}\0"),
        _ => format!("{all}{}", query.prefix),
    };

    let range_end = behind(&format!("{all}{}", query.prefix));
    // One extra record shows whether there is another page.
    let page = RangeRequest { key: first.into(), range_end, limit: wanted + 1, ..RangeRequest::default() };
    if page.key >= page.range_end {
        return Ok(Inspection { leases: Vec::new(), more: false });
    }

    let response = client.txn(vec![get_range(page)]).await?;
    let records = read_at(&response.responses, 0);
    let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
    let shown = records.iter().take(wanted).map(|record| Ok((name(record, &all)?, LastTerm::read(record)?)));
    let shown: Vec<(LeaseName, LastTerm)> = shown.collect::<Result<_, &'static str>>()?;

    let sessions = shown.iter().filter_map(|(_, last)| last.owner).collect();
    let owners = owners(context, &mut client, &sessions).await?;

    let leases = shown.into_iter().map(|(name, last)| {
        let held = last.owner.and_then(|session| held(session, last.since, owners.get(&session)?));
        LeaseRecord { name, token: last.token, held }
    });
    Ok(Inspection { leases: leases.collect(), more: records.len() > wanted })
}

fn held(id: i64, since: u64, session: &OwnerSession) -> Option<HeldRecord> {
    Some(HeldRecord {
        session: session_of(id),
        owner: session.owner.clone()?,
        // The owner's wall clock, compared with ours.
        held_for: Duration::from_millis(wall_millis().saturating_sub(since)),
        renewed_ago: session.renewed_ago(),
        remaining: session.at_least(),
    })
}

/// The current term of a name, and its owner. It counts even if `h/NAME` is gone, because the owner may not
/// know: an operator has deleted the key, or etcd has expired the session too early.
async fn current_term(
    context: &Context,
    client: &mut Client,
    name: &LeaseName,
) -> Result<Option<(LastTerm, i64)>, Fault> {
    let layout = &context.layout;
    let response = client.txn(vec![get(&layout.record(name)), get(&layout.holder(name))]).await?;
    let Some(record) = read_at(&response.responses, 0).first() else { return Ok(None) };
    let last = LastTerm::read(record)?;
    let Some(owner) = last.owner else { return Ok(None) };
    let is_held =
        !read_at(&response.responses, 1).is_empty() || client.get(&layout.guard(owner)).await?.is_some();
    Ok(is_held.then_some((last, owner)))
}

pub(crate) async fn force_release(
    context: &Context,
    mut client: Client,
    name: &LeaseName,
    term: FencingToken,
) -> Result<Forced, Fault> {
    let layout = &context.layout;
    // The highest possible token cannot be raised, and no revision comes near it.
    let raised = term.next().unwrap_or(term);

    loop {
        let Some((found, owner)) = current_term(context, &mut client, name).await? else {
            return Ok(Forced::Free);
        };
        if found.token != term {
            return Ok(Forced::Other { token: found.token });
        }

        let notify_owner = vec![delete(&layout.owned(owner, name)), put(&layout.forced(owner), "", owner)];
        let notify_owner = nested(when(vec![exists(&layout.session(owner))], notify_owner));
        let free = vec![delete(&layout.holder(name)), record_release(layout, name, raised), notify_owner];
        let request = when(vec![written_at(&layout.record(name), found.written)], free);

        // Otherwise the name has changed since it was read.
        if client.call(request).await?.succeeded {
            return Ok(Forced::Freed { token: raised });
        }
    }
}

/// Raises the token of a name above `above`.
///
/// A free name gets a later era. If a session has the name, it gets a new term of it in that era, in two
/// transactions: the first one deletes `h/NAME`, which alone has the old token. In between nobody else can
/// take the name, as after an operator has deleted the key. If this process ends there, the owner's renewal
/// puts the key back.
///
/// The next token comes from a revision of this cluster. A record that was copied from another one can be far
/// ahead of that, so its value alone proves nothing.
pub(crate) async fn raise_token(
    context: &Context,
    mut client: Client,
    name: &LeaseName,
    above: FencingToken,
) -> Result<FencingToken, Fault> {
    let layout = &context.layout;
    let holder = layout.holder(name);
    let record = layout.record(name);
    let era = Era::above(above).map_err(Fault::Refused)?;

    loop {
        let last = client.get(&record).await?.as_ref().map(LastTerm::read).transpose()?;
        if let Some(last) = last
            && last.token >= above
            && token(Era::of(last.token), last.written)? >= above
        {
            return Ok(last.token);
        }

        let written = written_at(&record, last.map_or(0, |last| last.written));
        let Some((term, owner)) = current_term(context, &mut client, name).await? else {
            // Joining the era of `above` may be enough. Otherwise each resize of a group would use up one.
            let free = match last {
                Some(last)
                    if Era::of(last.token) < Era::of(above) && last.written > Era::transaction(above) =>
                {
                    token(Era::of(above), last.written)?
                }
                _ => token(era, 1)?,
            };
            let success = vec![put(&record, LastTerm::released(free), 0)];
            let request = when(vec![written], success);
            if client.call(request).await?.succeeded {
                return Ok(free);
            }
            continue;
        };

        let old = vec![written.clone(), made_at(&holder, Era::transaction(term.token))];
        client.call(when(old, vec![delete(&holder)])).await?;

        // The owner may still believe in a session that is over. Then the name stays its own, in the new era.
        let new = TxnRequest {
            compare: vec![exists(&layout.session(owner))],
            success: own(layout, [owner; 2], name, era, put(&layout.forced(owner), "", owner)),
            failure: vec![put(&record, LastTerm::owned_by(owner, era, wall_millis()), 0)],
        };
        let request = when(vec![written, made_at(&holder, 0)], vec![nested(new)]);

        let response = client.call(request).await?;
        if response.succeeded {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            return Ok(token(era, revision)?);
        }
    }
}
