
-- Queues for the leases above. Nodes with `broadcast=off` do not use them.
--
-- A refused session that waits has a row in a queue. A function that frees a lease calls the first living
-- session of its queue, keeps the lease for it for a moment, and tells the next one to try after that. All
-- this only changes who tries when. `simba_lease` alone says who owns a lease, and waiting clients also try
-- by themselves, so a lost call costs time and nothing else.
--
-- The rules for locks are those above. Rows of a queue come last, and a function skips those that another
-- transaction has locked. Only `simba_take_released` and `simba_release_owned` wait for a lease, for 1 ms.

create table if not exists simba_queue (
    name       text collate "C",
    place_us   bigint,                              -- when the session joined: the order of the queue
    session    uuid,
    listener   bigint not null,                     -- see `simba_listens`
    kept_us    bigint,                              -- until when the lease is kept for the session. Null: it has not been called
    primary key (name, place_us, session)
);

-- Plans use the indexes, whatever the statistics say. A connection plans each statement once. Otherwise it
-- plans it for each of its first five calls, which doubles their time.
create or replace function simba_steady() returns text language sql as $$
    select set_config('enable_seqscan', 'off', true) || set_config('jit', 'off', true)
        || set_config('plan_cache_mode', 'force_generic_plan', true)
$$;

-- Whether a turn still lasts. If more than a whole one is left, the clock has stepped back.
create or replace function simba_lasts(p_kept_us bigint) returns boolean language sql volatile as $$
    select p_kept_us - simba_now() between 1 and 100000
$$;

-- Whether a client can be called. Its connection listens to the channel simba_turn_<listener>, and shares the
-- advisory lock with that number. Nothing stops a connection from locking what it shares with nobody, so it
-- also has the number in a setting.
create or replace function simba_listens(p_listener bigint) returns boolean language sql volatile as $$
    select current_setting('simba.listener', true) is not distinct from p_listener::text
        or not pg_try_advisory_xact_lock(p_listener)
$$;

-- Calls the first living session in the queue of each of these free leases, and tells the next one. Announces
-- the others to everybody.
--
-- A key without a queue is not announced, because each notification wakes all listeners. But a session may be
-- joining that queue in a transaction that has not committed. So both sides try one of 64 advisory locks
-- before they read, and whoever fails notifies.
create or replace function simba_call(p_names text[]) returns void language plpgsql as $$
declare
    steady text := simba_steady();
    free text[];
    queued text[];
    given text;
    place simba_queue;
    after_us bigint;
    has_called boolean;
    silent text[] := array(
        select n.name from unnest(p_names) as n (name)
        where case when strpos(n.name, '=') > 0 then pg_try_advisory_xact_lock_shared(782140265, hashtext(n.name) & 63) end
    );
begin
    select array_agg(g.name) filter (where g.first is null and g.name <> all(silent)), array_agg(g.name) filter (where g.first is not null)
    into free, queued
    from (
        select n.name, (select q.session from simba_queue q where q.name = n.name order by q.place_us limit 1) as first
        from unnest(p_names) as n (name) offset 0
    ) g;
    foreach given in array coalesce(queued, '{}') loop
        has_called := false;
        after_us := 0;
        loop
            select * into place from simba_queue q where q.name = given and q.place_us > after_us order by q.place_us limit 1;
            exit when not found;
            after_us := place.place_us;
            -- One whose turn has passed is paused or gone.
            if coalesce(simba_lasts(place.kept_us), true)
                and exists (select from simba_session s where s.id = place.session and s.expires_us > simba_now())
                and simba_listens(place.listener)
            then
                if has_called then
                    perform pg_notify('simba_turn_' || place.listener, place.session || ' 1 ' || given);
                    exit;
                end if;
                update simba_queue set kept_us = simba_now() + 100000 where ctid = (
                    select q.ctid from simba_queue q
                    where q.name = given and q.place_us = place.place_us and q.session = place.session for update skip locked
                );
                if found then
                    perform pg_notify('simba_turn_' || place.listener, place.session || ' 0 ' || given);
                    has_called := true;
                    -- Each notification wakes the server processes of all listeners. About every 16th
                    -- handover of a long queue asks the waiters at its back to stop listening for a while.
                    if place.place_us % 16 = 0 and exists (select from simba_queue q where q.name = given offset 32) then
                        perform pg_notify('simba_freed', '!');
                    end if;
                end if;
            else
                delete from simba_queue where ctid = (
                    select q.ctid from simba_queue q
                    where q.name = given and q.place_us = place.place_us and q.session = place.session for update skip locked
                );
            end if;
        end loop;
        if not has_called then
            free := free || given;
        end if;
    end loop;
    -- One message for "many" would make every waiting client try all its leases.
    perform pg_notify('simba_freed', name) from unnest(free) as name;
end $$;

-- Calls those who wait for the leases of a session that is over.
create or replace function simba_call_heirs(p_session uuid) returns void language plpgsql as $$
declare
    steady text := simba_steady();
    freed text[] := array(select name from simba_lease where session = p_session limit 65);
begin
    if cardinality(freed) > 64 then
        perform simba_tell(freed);
    elsif cardinality(freed) > 0 then
        perform simba_call(freed);
    end if;
end $$;

-- Ends those of the sessions that have expired, and calls those who wait for their leases.
create or replace function simba_expire(p_sessions uuid[]) returns void language plpgsql as $$
declare
    dead uuid[] := array(
        select s.id from simba_session s where s.id = any(p_sessions) and s.expires_us <= simba_now() order by s.id for update skip locked
    );
    ended uuid;
begin
    for ended in select s.id from simba_session s where s.id = any(dead) and s.expires_us <= simba_now() loop
        perform simba_end(ended, false);
        perform simba_call_heirs(ended);
    end loop;
end $$;

-- For each new session, which also removes some that have expired. Only then does it read all queues, for the
-- places of dead sessions.
create or replace function simba_reap(p_limit_ms int) returns void language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    expired uuid[] := array(select id from simba_session where expires_us <= simba_now() limit 16);
begin
    perform simba_expire(expired);
    if cardinality(expired) > 0 then
        perform simba_steady();
        delete from simba_queue where ctid = any(array(
            select q.ctid from simba_queue q
            where not exists (select from simba_session s where s.id = q.session and s.expires_us > simba_now()) for update skip locked
        ));
    end if;
end $$;

-- Joins the ends of queues. A session that has a place keeps it, unless it has been called.
create or replace function simba_join(p_session uuid, p_names text[], p_listener bigint) returns void language plpgsql as $$
declare
    instant bigint := simba_now();
    place simba_queue;
    is_seen boolean;
begin
    insert into simba_queue (name, place_us, session, listener)
    select g.name, simba_now(), p_session, p_listener from (select distinct unnest(p_names) collate "C" as name) g
    where (
        select q.session from simba_queue q
        where q.name = g.name and q.session = p_session and q.listener = p_listener and q.kept_us is null limit 1
    ) is null
    on conflict do nothing;
    -- The release of a key may have missed its first waiter: see `simba_call`. That one tries again, the
    -- first time at once.
    for place in
        select f.* from unnest(p_names) as g (name), lateral (select * from simba_queue q where q.name = g.name order by q.place_us limit 1) f
        where strpos(g.name, '=') > 0 and f.session = p_session
    loop
        is_seen := pg_try_advisory_xact_lock(782140265, hashtext(place.name) & 63);
        if not is_seen or (select l.session from simba_lease l where l.name = place.name) is null then
            perform pg_notify('simba_turn_' || p_listener, p_session || ' ' || (place.place_us < instant)::int || ' ' || place.name);
        end if;
    end loop;
end $$;

-- Leaves queues. Returns those names for which the session had been called.
create or replace function simba_leave(p_session uuid, p_names text[]) returns text[] language plpgsql as $$
declare
    called text[];
begin
    with gone as (
        delete from simba_queue where ctid = any(array(
            select f.ctid from unnest(p_names) as g (name), lateral (
                select q.ctid from simba_queue q where q.name = g.name and q.session = p_session for update skip locked
            ) f
        )) returning name, kept_us
    )
    select array_agg(distinct name) into called from gone where kept_us is not null;
    return called;
end $$;

create or replace function simba_leave_queues(p_session uuid, p_names text[], p_limit_ms int) returns void language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms) || simba_steady();
    hurried text := simba_hurry();
    called text[] := simba_leave(p_session, p_names);
begin
    -- Another session may have got the lease meanwhile. This statement needs a snapshot from after the leave:
    -- an older one can miss the release that has called this session.
    perform simba_call(array(
        select g.name from unnest(called) as g (name)
        where (select s.id from simba_session s where s.id = (select l.session from simba_lease l where l.name = g.name)) is null
    ));
end $$;

-- Takes those leases that were released and that nobody waits for, and creates new ones. Returns their tokens
-- in the order of the names, and their number. One statement locks and changes them, which takes half the
-- time of two. It may meet a lease that another transaction has locked. Then it gives up after 1 ms, and
-- takes none.
--
-- So afterwards all names exist, or the caller has locked no lease. It must not wait for a new name while it
-- has one locked: the creator of that name may try to create this lease too, and wait for it.
create or replace function simba_take_released(p_session uuid, p_names text[], out tokens bigint[], out won bigint) language plpgsql
set lock_timeout = 1 as $$
declare
    instant bigint := simba_now();
begin
    with released as (
        update simba_lease l set token = simba_next_token(l.token), session = p_session, changed_us = instant
        where l.name = any(p_names) and l.session is null and l.token < 9223372036854775807
            and (select q.session from simba_queue q where q.name = l.name limit 1) is null
        returning l.name, l.token
    ), created as (
        insert into simba_lease (name, token, session, changed_us)
        select g.name, simba_next_token(0), p_session, instant from unnest(p_names) as g (name)
        where (select count(*) from released) < cardinality(p_names)
            and (select l.token from simba_lease l where l.name = g.name) is null
        on conflict do nothing
        returning name, token
    ), taken as (
        select * from released union all select * from created
    )
    select array_agg(t.token order by g.place), (select count(*) from taken) into tokens, won
    from unnest(p_names) with ordinality as g (name, place) join taken t on t.name = g.name;
exception when lock_not_available then
    tokens := null;
    won := 0;
end $$;

-- Releases those of the leases that the session owns, as quickly, and returns their number.
create or replace function simba_release_owned(p_session uuid, p_names text[], p_tokens bigint[]) returns bigint language plpgsql
set lock_timeout = 1 as $$
declare
    freed bigint;
begin
    update simba_lease l set session = null, changed_us = simba_now()
    where l.name = any(p_names) and l.token = p_tokens[array_position(p_names, l.name)] and l.session is not distinct from p_session;
    get diagnostics freed = row_count;
    return freed;
exception when lock_not_available then
    return 0;
end $$;

-- Like `simba_acquire`, and joins the queues of refused names, except those in `p_once`. Without a listener
-- it joins none. `kept` lists names that are kept for other sessions. The other results leave them out.
create or replace function simba_queue_acquire(p_session uuid, p_names text[], p_once text[], p_listener bigint, p_limit_ms int)
returns table (
    before bigint, after bigint, tokens bigint[], holders bigint[],
    nodes text[], hosts text[], pids bigint[], clients text[], left_us bigint[], kept text[]
) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms) || simba_steady();
    queued text[];
    asked text[] := p_names;
    refused text[];
    counted bigint;
    ends_us bigint;
    won bigint;
begin
    select s.version, s.expires_us into counted, ends_us from simba_session s where s.id = p_session for update;
    kept := '{}';
    if ends_us > simba_now() then
        select t.tokens, t.won into tokens, won from simba_take_released(p_session, p_names) t;
        if won > 0 then
            update simba_session s set version = counted + won where s.id = p_session;
        end if;
        if cardinality(tokens) = cardinality(p_names) then
            before := counted;
            after := counted + won;
            holders := array_fill(0::bigint, array[cardinality(tokens)]);
            return next;
            return;
        end if;
    end if;

    -- The others. The caller already owns what it has just taken.
    perform simba_expire(p_session || array(
        select (select l.session from simba_lease l where l.name = g.name) from unnest(p_names) as g (name)
    ));
    queued := array(
        select g.name from unnest(p_names) as g (name)
        where (select q.session from simba_queue q where q.name = g.name order by q.place_us limit 1) is not null
    );
    if cardinality(queued) > 0 then
        kept := array(
            select g.name from unnest(queued) as g (name) where (
                select q.session <> p_session and simba_lasts(q.kept_us)
                    and (select s.expires_us from simba_session s where s.id = q.session) > simba_now()
                from simba_queue q where q.name = g.name order by q.place_us limit 1
            )
        );
        asked := array(
            select g.name from unnest(p_names) with ordinality as g (name, place) where g.name <> all(kept) order by g.place
        );
    end if;
    select a.* into before, after, tokens, holders, nodes, hosts, pids, clients, left_us
    from simba_acquire(p_session, asked, true, p_limit_ms) a;
    if not found then
        return;
    end if;
    before := counted;
    if array_position(holders, 0) is null then
        -- Nobody relies on a refusal. If a crash undoes the end of a dead session, the next call ends it
        -- again. But a token that the session got in an earlier call, whose reply was lost, may still be on
        -- its way to the disk or to a standby.
        perform simba_hurry();
    end if;
    if cardinality(queued) > 0 then
        perform simba_leave(p_session, array(
            select g.name from unnest(asked, holders) as g (name, holder) where g.holder = 0 and g.name = any(queued)
        ));
    end if;
    if p_listener is not null then
        refused := kept || array(select g.name from unnest(asked, holders) as g (name, holder) where g.holder is distinct from 0);
        refused := array(select g.name from unnest(refused) as g (name) where g.name <> all(p_once));
        if cardinality(refused) > 0 then
            perform simba_join(p_session, refused, p_listener);
        end if;
    end if;
    return next;
end $$;

-- Like `simba_acquire_one`: the fast path for a released lease, for which nobody waits or this session is the
-- first. It is also the fast path for a refusal, which each waiting client gets every few seconds. Without a
-- token, the lease is kept for another session.
create or replace function simba_queue_acquire_one(p_session uuid, p_name text, p_listener bigint, p_limit_ms int)
returns text[] language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms) || simba_steady();
    counted bigint;
    ends_us bigint;
    instant bigint;
    first uuid;
    first_kept_us bigint;
    raised bigint;
    answer text[];
begin
    select version, expires_us into counted, ends_us from simba_session where id = p_session for update;
    select q.session, q.kept_us into first, first_kept_us from simba_queue q where q.name = p_name order by q.place_us limit 1;
    instant := simba_now();
    if ends_us > instant and coalesce(first = p_session, true) then
        update simba_lease set token = simba_next_token(token), session = p_session, changed_us = instant
        where ctid = (
            select l.ctid from simba_lease l
            where l.name = p_name and l.session is null and l.token < 9223372036854775807
            for update skip locked
        )
        returning token into raised;
        if raised is not null then
            update simba_session set version = counted + 1 where id = p_session;
            if first is not null then
                perform simba_leave(p_session, array[p_name]);
            end if;
            return array[counted, counted + 1, raised, 0];
        end if;
    end if;
    if first <> p_session and simba_lasts(first_kept_us) then
        select array[counted, counted] into answer from simba_session s where s.id = first and s.expires_us > instant;
    else
        -- A holder with more time left than its lease time needs the other path: the clock has stepped back.
        select array[
            counted::text, counted::text, l.token::text, '1', s.node, s.host, s.pid::text, s.client, (s.expires_us - instant)::text
        ] into answer
        from simba_lease l, lateral (select * from simba_session s where s.id = l.session offset 0) s
        where l.name = p_name and s.id <> p_session and s.expires_us - instant between 1 and s.lease_us;
    end if;
    if ends_us > instant and answer is not null then
        perform simba_hurry();
        if p_listener is not null then
            perform simba_join(p_session, array[p_name], p_listener);
        end if;
        return answer;
    end if;
    select array[
        a.before::text, a.after::text, a.tokens[1]::text, a.holders[1]::text,
        a.nodes[1], a.hosts[1], a.pids[1]::text, a.clients[1], a.left_us[1]::text
    ] into answer from simba_queue_acquire(p_session, array[p_name], '{}', p_listener, p_limit_ms) a;
    return answer;
end $$;

-- The other functions do what their namesakes do, and call from the queues instead of telling everybody.

create or replace function simba_queue_release(p_session uuid, p_names text[], p_tokens bigint[], p_limit_ms int)
returns table (before bigint, after bigint, busy bigint) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms) || simba_steady();
    counted bigint;
    ends_us bigint;
    freed bigint := 0;
begin
    select s.version, s.expires_us into counted, ends_us from simba_session s where s.id = p_session for update;
    if ends_us > simba_now() then
        freed := simba_release_owned(p_session, p_names, p_tokens);
    end if;
    if freed > 0 then
        update simba_session s set version = counted + freed where s.id = p_session;
    end if;
    if freed = cardinality(p_names) then
        before := counted;
        after := counted + freed;
        busy := 0;
        perform simba_hurry();
        perform simba_call(p_names);
        return next;
        return;
    end if;

    -- The others.
    select r.after, r.busy into after, busy from simba_release(p_session, p_names, p_tokens, false, p_limit_ms) r;
    if not found then
        perform simba_call_heirs(p_session);
        return;
    end if;
    before := counted;
    if after > before then
        perform simba_call(array(
            select distinct l.name from unnest(p_names, p_tokens) as g (name, token), lateral (
                select l.name from simba_lease l where l.name = g.name and l.token = g.token and l.session is null offset 0
            ) l
        ));
    end if;
    return next;
end $$;

create or replace function simba_queue_release_one(p_session uuid, p_name text, p_token bigint, p_limit_ms int)
returns bigint[] language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms) || simba_steady();
    counted bigint;
    ends_us bigint;
    instant bigint;
    answer bigint[];
begin
    select version, expires_us into counted, ends_us from simba_session where id = p_session for update;
    instant := simba_now();
    if ends_us > instant then
        update simba_lease set session = null, changed_us = instant
        where ctid = (
            select own.ctid from simba_lease own
            where own.name = p_name and own.token = p_token and own.session is not distinct from p_session
            for update skip locked
        );
        if found then
            update simba_session set version = counted + 1 where id = p_session;
            perform simba_hurry();
            if (select q.session from simba_queue q where q.name = p_name order by q.place_us limit 1) is null then
                perform pg_notify('simba_freed', p_name);
            else
                perform simba_call(array[p_name]);
            end if;
            return array[counted, counted + 1, 0];
        end if;
    end if;
    select array[r.before, r.after, r.busy] into answer
    from simba_queue_release(p_session, array[p_name], array[p_token], p_limit_ms) r;
    return answer;
end $$;

create or replace function simba_queue_keep_alive(p_session uuid, p_known bigint, p_limit_ms int)
returns table (lease_us bigint, version bigint, names text[], tokens bigint[]) language plpgsql as $$
begin
    select k.* into lease_us, version, names, tokens from simba_keep_alive(p_session, p_known, false, p_limit_ms) k;
    if found then
        return next;
    else
        perform simba_call_heirs(p_session);
    end if;
end $$;

create or replace function simba_queue_close(p_session uuid, p_limit_ms int) returns boolean language plpgsql as $$
declare
    lived boolean := simba_close(p_session, false, p_limit_ms);
begin
    perform simba_call_heirs(p_session);
    return lived;
end $$;

create or replace function simba_queue_force_release(p_name text, p_token bigint, p_limit_ms int)
returns table (token bigint, freed boolean) language plpgsql as $$
begin
    select f.* into token, freed from simba_force_release(p_name, p_token, false, p_limit_ms) f;
    if not found then
        return;
    end if;
    if freed then
        perform simba_call(array[p_name]);
    end if;
    return next;
end $$;
