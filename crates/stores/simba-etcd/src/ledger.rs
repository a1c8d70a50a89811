//! The fire ledger: the transaction of a claim compares the last claim.

use simba_backend::{Claim, ClaimRequest, Claimed, Claims, Grant, LeaseName, PlannedInstant, RecordKind};
use simba_connect::{Era, read_claim, write_claim};

use crate::{
    context::Context,
    failure::Fault,
    rpc::{Client, TxnRequest, exists, get, made_at, put, read_at, when, written_at},
};

/// Returns `None` if there is a `guard`, and that record has another version.
pub(crate) async fn claim(
    context: &Context,
    mut client: Client,
    lease: i64,
    request: &ClaimRequest,
) -> Result<Option<Claimed>, Fault> {
    let ClaimRequest { ref grant, planned, repeat, pause, .. } = *request;
    let guard = pause.map(|version| {
        (context.layout.versioned(RecordKind::PAUSE, grant.name.as_str()), version.0.cast_signed())
    });
    let layout = &context.layout;
    let began = Era::transaction(grant.token);
    let session = layout.session(lease);
    let holder = layout.holder(&grant.name);
    let key = layout.claim(&grant.name);
    let owned = layout.owned(lease, &grant.name);
    let claim = Claim { planned, token: grant.token, finished: false };

    // The first round assumes that there is no claim yet. If there is one, the response contains it.
    let mut revision = 0;
    loop {
        let mut request = TxnRequest {
            compare: vec![
                written_at(&key, revision),
                exists(&session),
                made_at(&holder, began),
                written_at(&owned, began),
            ],
            success: vec![put(&key, write_claim(&claim), 0)],
            failure: vec![get(&key), get(&holder), get(&session), get(&owned)],
        };
        if let Some((record, version)) = &guard {
            request.compare.push(written_at(record, *version));
            request.failure.push(get(record));
        }

        let response = client.call(request).await?;
        if response.succeeded {
            return Ok(Some(Claimed::Granted));
        }

        // In the order of `request.failure`.
        let [last_claim, holder, session, owned, guard_record] =
            std::array::from_fn(|index| read_at(&response.responses, index).first());
        let is_owner = session.is_some()
            && holder.is_some_and(|holder| holder.create_revision == began)
            && owned.is_some_and(|owned| owned.mod_revision == began);
        if !is_owner {
            return Ok(Some(Claimed::NotOwner));
        }

        let guard_version = guard_record.map_or(0, |record| record.mod_revision);
        if guard.as_ref().is_some_and(|(_, expected)| guard_version != *expected) {
            return Ok(None);
        }

        revision = match last_claim {
            Some(last) => {
                let standing = read_claim(&last.value)?;
                if !standing.gives_way(planned, grant.token, repeat) {
                    return Ok(Some(Claimed::Refused(standing)));
                }
                last.mod_revision
            }
            // An operator has deleted the claim since the last round.
            None => 0,
        };
    }
}

pub(crate) async fn finish(
    context: &Context,
    mut client: Client,
    grant: &Grant,
    planned: PlannedInstant,
) -> Result<bool, Fault> {
    let key = context.layout.claim(&grant.name);
    loop {
        let Some(last) = client.get(&key).await? else { return Ok(false) };
        let claim = read_claim(&last.value)?;
        if claim.planned != planned || claim.token != grant.token {
            return Ok(false);
        }
        let done = put(&key, write_claim(&Claim { finished: true, ..claim }), 0);
        let request = when(vec![written_at(&key, last.mod_revision)], vec![done]);
        if claim.finished || client.call(request).await?.succeeded {
            return Ok(true);
        }
    }
}

pub(crate) async fn claims_of(
    context: &Context,
    mut client: Client,
    names: &[LeaseName],
) -> Result<Claims, Fault> {
    let response = client.txn(names.iter().map(|name| get(&context.layout.claim(name))).collect()).await?;

    let mut claims = Claims::new();
    for (index, name) in names.iter().enumerate() {
        if let Some(last) = read_at(&response.responses, index).first() {
            claims.insert(name.clone(), read_claim(&last.value)?);
        }
    }
    Ok(claims)
}
