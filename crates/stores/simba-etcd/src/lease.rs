//! Acquires and releases leases. A batch takes several transactions, and in each of them every name has a
//! transaction of its own.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use simba_backend::{
    Acquired, FencingToken, Grant, Held, LeaseName, Outcome, ReleaseReport, Released, Version,
};
use simba_connect::{
    Era, Steps,
    queue::{Place, Waiter},
};
use tokio::task::JoinSet;
use tonic::Status;

use crate::{
    carrier::{self, carriers},
    clock::wall_millis,
    context::{Context, Seen, SessionMemory},
    failure::{Fault, is_over},
    family::Family,
    keyed,
    layout::{CHUNK, Layout},
    owners::{OwnerSession, owners},
    queue::{AcquireMode, Condition, QueuePlan, Refusal, ReservedName, is_open, refusal},
    records::{LastTerm, Parsed, read_era, token, write_era},
    rpc::{
        Client, RequestOp, TxnRequest, TxnResponse, delete, exists, get, get_all, made_at, nested, nested_at,
        put, read_at, touch, value_above, value_below, when, written_at,
    },
};

/// The most transactions of a batch in flight. etcd commits concurrent transactions with one disk write.
const AT_ONCE: usize = 16;

/// Divides a batch into the parts of its transactions. An empty batch has one part, which finds out whether
/// the session lives.
fn parts<T>(all: &[T]) -> Vec<&[T]> {
    if all.is_empty() { vec![all] } else { all.chunks(CHUNK).collect() }
}

/// Sends the transactions of a batch, each with those of its names inside. Returns their results, or `None`
/// if the session is over.
async fn commit(
    context: &Context,
    client: &Client,
    lease: i64,
    batch: Vec<Vec<TxnRequest>>,
) -> Result<Option<Vec<TxnResponse>>, Status> {
    let whole = |names: Vec<TxnRequest>| {
        let mut success: Vec<_> = names.into_iter().map(nested).collect();
        success.push(get_all(&context.layout.counters(lease)));
        let compare = vec![exists(&context.layout.session(lease))];
        when(compare, success)
    };

    let mut results = vec![TxnResponse::default(); batch.len()];
    let mut waiting = batch.into_iter().map(whole).enumerate();
    let mut under_way = JoinSet::new();
    loop {
        while under_way.len() < AT_ONCE
            && let Some((n, request)) = waiting.next()
        {
            let mut client = client.clone();
            under_way.spawn(async move { (n, client.call(request).await) });
        }

        // Returning early aborts the remaining tasks.
        let Some(done) = under_way.join_next().await else { return Ok(Some(results)) };
        let (n, result) = done.map_err(|error| Status::unknown(error.to_string()))?;
        match result {
            Ok(result) if result.succeeded => results[n] = result,
            Ok(_) => break,
            // Nothing of the transaction was done.
            Err(error) if is_over(&error) => break,
            Err(error) => {
                // An operator may have deleted the counters.
                context.session(lease, |own| own.has_counters = false);
                return Err(error);
            }
        }
    }

    context.session(lease, SessionMemory::forget_leases);
    Ok(None)
}

/// The operation that counts a change of the n-th name of a transaction.
fn count(context: &Context, lease: i64, n: usize) -> RequestOp {
    let counter = context.layout.counter(lease, n);
    if context.session(lease, |own| own.has_counters) { touch(&counter) } else { put(&counter, "", lease) }
}

/// The version of the session after a transaction of `count` names, and the transaction's revision.
fn after(context: &Context, lease: i64, result: &TxnResponse, count: usize) -> Parsed<(Version, i64)> {
    let revision = result.header.as_ref().ok_or("a response has no header")?.revision;
    let seen = Seen::new(revision, read_at(&result.responses, count));
    context.session(lease, |own| own.see(seen));
    Ok((seen.version, revision))
}

/// The result of trying to acquire one name.
enum Attempt {
    Won {
        token: FencingToken,
        carrier: i64,
    },
    Held {
        by: i64,
        token: FencingToken,
    },
    Abandoned(Abandoned),
    /// A keyed lock whose record or family has changed since they were read.
    Changed,
    /// The name is free, but reserved for its queue.
    Kept {
        kept: ReservedName,
        token: Option<FencingToken>,
    },
}

/// Nobody has the name, and its last owner has not released it. The guard of that session tells whether the
/// owner may still believe in it; see `guard.rs`.
#[derive(Clone, Copy)]
struct Abandoned {
    by: Option<i64>,
    token: FencingToken,
    /// The revision of `l/NAME`.
    written: i64,
}

/// The results of an acquire.
#[derive(Debug, Default)]
pub(crate) struct AcquireResults {
    steps: Steps,
    outcomes: HashMap<LeaseName, Outcome>,
    /// The names that the session does not wait for, and that are reserved for others.
    pub(crate) kept: HashMap<LeaseName, ReservedName>,
}

impl AcquireResults {
    /// Adds the results of a later attempt at some of the names.
    pub(crate) fn add(&mut self, later: Self) {
        self.steps.add_all(later.steps);
        self.outcomes.extend(later.outcomes);
    }

    pub(crate) fn acquired(self, names: &[LeaseName]) -> Acquired {
        // A name that is given twice is one lease.
        let outcome = |name| self.outcomes.get(name).cloned().unwrap_or(Outcome::Held(Held::default()));
        let outcomes = names.iter().map(outcome).collect();
        Acquired::Judged { step: self.steps.step().unwrap_or_default(), outcomes }
    }
}

/// Tries to acquire names. Returns `None` if the session is over.
pub(crate) async fn acquire(
    context: &Context,
    mut client: Client,
    lease: i64,
    names: &[LeaseName],
    mode: &AcquireMode<'_>,
    limit: Duration,
) -> Result<Option<AcquireResults>, Fault> {
    let want =
        |name, last| Wanted { name, last, family: None, plan: mode.plan(&context.places, lease, name) };
    let once: BTreeSet<&LeaseName> = names.iter().collect();
    let mut wanted: Vec<Wanted<'_>> = once.into_iter().map(|name| want(name, None)).collect();

    let mut steps = Steps::default();
    let mut attempts = HashMap::new();
    // The second round is for abandoned names: now it is known whose guard to compare. A key may need a third
    // for its family.
    for round in 0..3 {
        if round > 0 && context.uses_keyed_locks() {
            context.families(HashMap::clear);
        }
        for wanted in &mut wanted {
            wanted.family = keyed::family(context, &mut client, wanted.name).await?;
        }

        let Some(judged) = attempt(context, &client, lease, &wanted, &mut steps).await? else {
            return Ok(None);
        };
        attempts.extend(judged);

        let abandoned = attempts.iter().filter_map(|(name, attempt)| match attempt {
            Attempt::Abandoned(abandoned) => Some(want(*name, Some(*abandoned))),
            Attempt::Changed => Some(want(*name, None)),
            Attempt::Won { .. } | Attempt::Held { .. } | Attempt::Kept { .. } => None,
        });
        wanted = abandoned.collect();
        if wanted.is_empty() {
            break;
        }
    }

    let others = attempts.values().filter_map(|attempt| match attempt {
        Attempt::Held { by, .. } => Some(*by),
        Attempt::Kept { kept, .. } => kept.session(),
        Attempt::Won { .. } | Attempt::Abandoned(_) | Attempt::Changed => None,
    });
    let others: BTreeSet<i64> = others.collect();
    // This only adds the owners to the refusals, so it must not use up the call's time.
    let owners = tokio::time::timeout(limit / 2, owners(context, &mut client, &others)).await;
    let owners = owners.ok().and_then(Result::ok).unwrap_or_default();

    let held = |by: Option<i64>, token| {
        let session = by.and_then(|by| owners.get(&by));
        let holder = session.and_then(|session| session.owner.clone());
        Outcome::Held(Held { holder, token, remaining: session.map(OwnerSession::at_most) })
    };

    let mut judged = AcquireResults { steps, ..AcquireResults::default() };
    for (name, attempt) in attempts {
        let outcome = match attempt {
            Attempt::Won { token, .. } => Outcome::Won { token },
            Attempt::Held { by, token } => held(Some(by), Some(token)),
            // It has changed since the first round.
            Attempt::Abandoned(last) => {
                Outcome::Held(Held { holder: None, token: Some(last.token), remaining: Some(Duration::ZERO) })
            }
            Attempt::Changed => Outcome::Held(Held { remaining: Some(Duration::ZERO), ..Held::default() }),
            Attempt::Kept { kept, token } => {
                let outcome = held(kept.session(), token);
                if !mode.waits(name) {
                    judged.kept.insert(name.clone(), kept);
                }
                outcome
            }
        };
        judged.outcomes.insert(name.clone(), outcome);
    }

    Ok(Some(judged))
}

/// A name of an acquire.
struct Wanted<'a> {
    name: &'a LeaseName,
    last: Option<Abandoned>,
    /// The family, if this is a keyed lock.
    family: Option<Family>,
    plan: QueuePlan,
}

/// Tries to acquire names. Returns `None` if the session is over.
async fn attempt<'a>(
    context: &Context,
    client: &Client,
    lease: i64,
    wanted: &[Wanted<'a>],
    steps: &mut Steps,
) -> Result<Option<Vec<(&'a LeaseName, Attempt)>>, Fault> {
    let parts = parts(wanted);
    let sizes: Vec<usize> = context.session(lease, |own| {
        let new = |part: &&[Wanted<'_>]| part.iter().filter(|wanted| !own.holdings.has(wanted.name)).count();
        parts.iter().map(new).collect()
    });
    let carriers = carriers(context, &mut client.clone(), lease, &sizes).await?;

    let each = |(part, carrier): (&&[Wanted<'_>], &i64)| {
        let one = |(n, wanted): (usize, &Wanted<'_>)| {
            take(&context.layout, [lease, *carrier], wanted, count(context, lease, n))
        };
        part.iter().enumerate().map(one).collect()
    };
    let batch = parts.iter().zip(&carriers).map(each).collect();
    let Some(results) = commit(context, client, lease, batch).await? else {
        if carriers.iter().any(|carrier| *carrier != lease) {
            carrier::must_be_over(context, client, lease).await?;
        }
        return Ok(None);
    };

    let mut attempts = Vec::new();
    for ((part, result), carrier) in parts.iter().zip(&results).zip(carriers) {
        let (version, revision) = after(context, lease, result, part.len())?;
        let mut won = 0;
        for (n, Wanted { name, last, family, plan }) in part.iter().enumerate() {
            let judged = nested_at(&result.responses, n).map(innermost).ok_or("an outcome is missing")?;
            won += u64::from(judged.succeeded);

            let refusal = Refusal::read(nested_at(&judged.responses, QUEUE), revision);
            let joined = refusal.joined;
            let attempt =
                read_attempt([lease, carrier], era_after(*last, *family), judged, refusal, revision)?;
            let attempt = attempt.or(family.map(|_| Attempt::Changed)).ok_or("a held lease has no owner")?;

            match attempt {
                Attempt::Won { .. } => drop(context.places.leave(lease, name)),
                // The session needs its reservation for the second round.
                Attempt::Abandoned(_) => {}
                Attempt::Held { .. } | Attempt::Kept { .. } | Attempt::Changed => {
                    if let Condition::NoTermSince(used, _) = plan.condition {
                        context.places.reservation(lease, name, |own| own.take_if(|own| own.version == used));
                    }
                    if let Some(created) = joined {
                        let place = Place { key: context.layout.place(lease, name), created };
                        context.places.joined(Waiter { session: lease, name: (*name).clone(), place });
                    }
                }
            }

            attempts.push((*name, attempt));
        }
        steps.add(won, version);
    }

    context.session(lease, |own| {
        for (name, attempt) in &attempts {
            if let Attempt::Won { token, carrier } = attempt {
                own.holdings.add((*name).clone(), *token, *carrier);
            }
        }
    });

    Ok(Some(attempts))
}

/// The operations that make a session the owner of a name in this era, and `count` the change. The keys of
/// the name are attached to its carrier.
pub(crate) fn own(
    layout: &Layout,
    [lease, carrier]: [i64; 2],
    name: &LeaseName,
    era: Era,
    count: RequestOp,
) -> Vec<RequestOp> {
    vec![
        put(&layout.holder(name), write_era(era), carrier),
        put(&layout.owned(lease, name), write_era(era), carrier),
        put(&layout.record(name), LastTerm::owned_by(lease, era, wall_millis()), 0),
        count,
    ]
}

/// The era of the next term. A name that nobody has abandoned is in its first one.
fn era_after(last: Option<Abandoned>, family: Option<Family>) -> Era {
    family.map(|family| family.era).or(last.map(|last| Era::of(last.token))).unwrap_or_default()
}

/// The transaction for one name: takes it if nobody has it and it is not kept for others. Otherwise it reads
/// the owner, and joins the queue.
fn take(
    layout: &Layout,
    [lease, carrier]: [i64; 2],
    Wanted { name, last, family, plan }: &Wanted<'_>,
    count: RequestOp,
) -> TxnRequest {
    let holder = layout.holder(name);
    let record = layout.record(name);
    let mut success = own(layout, [lease, carrier], name, era_after(*last, *family), count);
    if plan.has_place {
        success.push(delete(&layout.place(lease, name)));
    }
    if let Condition::NoTermSince(_, Some(passed)) = &plan.condition {
        success.push(delete(passed));
    }

    let other: Option<i64> = last.and_then(|last| last.by).filter(|by| *by != lease);
    let reads = |queue: TxnRequest| -> Vec<RequestOp> {
        let guard: Option<RequestOp> = other.map(|other| get(&layout.guard(other)));
        [get(&holder), get(&record), nested(queue)].into_iter().chain(guard).collect()
    };
    let failure: Vec<RequestOp> = reads(TxnRequest::default());

    let same_family =
        name.family().zip(*family).map(|(of, family)| written_at(&layout.family(of), family.written));
    let if_open: TxnRequest = if let Some(last) = last {
        let mut compare = vec![written_at(&record, last.written)];
        compare.extend(same_family);
        if let Some(other) = other {
            compare.push(made_at(&layout.guard(other), 0));
        }
        TxnRequest { compare, success, failure }
    } else if let Some(same_family) = same_family {
        TxnRequest { compare: vec![made_at(&record, 0), same_family], success, failure }
    } else {
        // A new name needs a transaction of its own, because no value compares with a key that does not
        // exist.
        let new = TxnRequest { compare: vec![made_at(&record, 0)], success: success.clone(), failure };
        let known = vec![value_below(&record, LastTerm::OWNED), value_above(&record, LastTerm::FIRST_ERA)];
        TxnRequest { compare: known, success, failure: vec![nested(new)] }
    };

    TxnRequest {
        compare: is_open(layout, lease, name, &plan.condition),
        success: vec![nested(if_open)],
        failure: reads(refusal(layout, lease, name, plan)),
    }
}

// Indexes in the response to a refused acquire: the queue's transaction, and the last owner's guard.
const QUEUE: usize = 2;
const GUARD: usize = 3;

/// The result of the transaction that has judged a name: the outer one, or one inside it.
fn innermost(outer: &TxnResponse) -> &TxnResponse {
    nested_at(&outer.responses, 0).map_or(outer, innermost)
}

/// Returns `None` if the name has no record and was refused all the same.
fn read_attempt(
    [lease, carrier]: [i64; 2],
    era: Era,
    judged: &TxnResponse,
    refusal: Refusal,
    revision: i64,
) -> Parsed<Option<Attempt>> {
    if judged.succeeded {
        return token(era, revision).map(|token| Some(Attempt::Won { token, carrier }));
    }

    if let Some(holder) = read_at(&judged.responses, 0).first() {
        let token = token(read_era(holder)?, holder.create_revision)?;
        // The holder's own key may be attached to another lease than its session's.
        let record = read_at(&judged.responses, 1).first().map(LastTerm::read).transpose()?;
        let by = record.filter(|last| last.written == holder.create_revision).and_then(|last| last.owner);
        let by = by.unwrap_or(holder.lease);

        // After a lost reply a retry finds its own lease.
        return Ok(Some(if by == lease {
            Attempt::Won { token, carrier: holder.lease }
        } else {
            Attempt::Held { by, token }
        }));
    }

    let last = read_at(&judged.responses, 1).first().map(LastTerm::read).transpose()?;
    let is_guarded = !read_at(&judged.responses, GUARD).is_empty();
    // The name stays held until the guard's lease expires.
    if let Some((by, token)) = last.filter(|_| is_guarded).and_then(|last| Some((last.owner?, last.token))) {
        return Ok(Some(Attempt::Held { by, token }));
    }

    if let Some(kept) = refusal.kept {
        return Ok(Some(Attempt::Kept { kept, token: last.map(|last| last.token) }));
    }
    Ok(last.map(|last| {
        Attempt::Abandoned(Abandoned { by: last.owner, token: last.token, written: last.written })
    }))
}

/// Leaves the queues of these names.
pub(crate) async fn leave_queues(
    context: &Context,
    mut client: Client,
    lease: i64,
    names: &[LeaseName],
) -> Result<(), Fault> {
    let once: Vec<&LeaseName> = names.iter().collect::<BTreeSet<_>>().into_iter().collect();
    for part in once.chunks(CHUNK) {
        let success = part.iter().map(|name| delete(&context.layout.place(lease, name))).collect();
        client.txn(success).await?;
        part.iter().for_each(|name| drop(context.places.leave(lease, name)));
    }
    Ok(())
}

pub(crate) async fn release(
    context: &Context,
    client: Client,
    lease: i64,
    grants: &[Grant],
) -> Result<ReleaseReport, Fault> {
    // A grant that is given twice is released once.
    let once: Vec<&Grant> = grants.iter().collect::<BTreeSet<_>>().into_iter().collect();
    let parts = parts(&once);
    let each = |part: &&[&Grant]| {
        let one =
            |(n, grant): (usize, &&Grant)| free(&context.layout, lease, grant, count(context, lease, n));
        part.iter().enumerate().map(one).collect()
    };
    let Some(results) = commit(context, &client, lease, parts.iter().map(each).collect()).await? else {
        return Ok(ReleaseReport::expired());
    };
    context.session(lease, |own| once.iter().for_each(|grant| own.remove(grant)));

    let mut steps = Steps::default();
    let mut lost = Vec::new();
    for (part, result) in parts.into_iter().zip(&results) {
        let mut freed = 0;
        for (n, &grant) in part.iter().enumerate() {
            match nested_at(&result.responses, n).map(|nested| innermost(nested).succeeded) {
                Some(true) => freed += 1,
                Some(false) => lost.push(grant.clone()),
                None => {}
            }
        }
        steps.add(freed, after(context, lease, result, part.len())?.0);
    }

    Ok(ReleaseReport::new(Released { step: Some(steps.step().unwrap_or_default()) }, lost))
}

/// Records the last token of a name. A keyed lock keeps none.
pub(crate) fn record_release(layout: &Layout, name: &LeaseName, token: FencingToken) -> RequestOp {
    let record = layout.record(name);
    if name.is_keyed() { delete(&record) } else { put(&record, LastTerm::released(token), 0) }
}

/// The transaction that releases one name, if this session has it with this token.
fn free(layout: &Layout, lease: i64, grant: &Grant, count: RequestOp) -> TxnRequest {
    let holder = layout.holder(&grant.name);
    let record = layout.record(&grant.name);
    let owned = layout.owned(lease, &grant.name);
    let revision = Era::transaction(grant.token);
    let owner = format!("{}{lease:016x}", LastTerm::OWNED);
    let rest = vec![delete(&owned), record_release(layout, &grant.name, grant.token), count];
    // An operator may have deleted `h/NAME`. That frees nothing: the name stays its last owner's while that
    // session lives.
    let mut is_last_owner = vec![made_at(&holder, 0), written_at(&record, revision)];
    // A space follows the session, and `!` sorts after that.
    is_last_owner.extend([value_above(&record, &owner), value_below(&record, &format!("{owner}!"))]);
    let unheld = when(is_last_owner, rest.clone());
    TxnRequest {
        compare: vec![made_at(&holder, revision), written_at(&owned, revision)],
        success: [vec![delete(&holder)], rest].concat(),
        failure: vec![nested(unheld)],
    }
}
