
-- The calls of keyed locks, and their counts.
--
-- The functions of named leases raise the version in the session's row at each call. While a snapshot is
-- open, as under `pg_dump`, the server keeps all former versions of that row, and each call reads through
-- them. The functions below only lock the row, and count in a table whose newest entry an index finds at
-- once.
--
-- A session's version is then the sum of its `version` and its count. Only its own process needs that sum.
-- Everybody else, such as a forced release, raises `version`.

-- One row for each session. Within a `block`, an update changes no index. A new one ends the chain of row
-- versions that a reader has to follow.
create table if not exists simba_key_count (
    session uuid,
    block   bigint,                                 -- changes / 32
    changes bigint not null,                        -- how many keys the session has gained and lost
    primary key (session, block)
) with (fillfactor = 50);

-- Adds to the count of a session whose row is locked, and returns the sum.
create or replace function simba_key_add(p_session uuid, p_changes bigint) returns bigint language plpgsql
set enable_seqscan = off set enable_sort = off set jit = off as $$
declare
    total bigint;
begin
    if p_changes = 0 then
        return coalesce((select c.changes from simba_key_count c where c.session = p_session order by c.block desc limit 1), 0);
    end if;

    update simba_key_count set block = (changes + p_changes) / 32, changes = changes + p_changes
    where ctid = (select c.ctid from simba_key_count c where c.session = p_session order by c.block desc limit 1)
    returning changes into total;

    if not found then
        total := p_changes;
        -- Each new row removes those of sessions that are over.
        delete from simba_key_count where ctid = any(array(
            select c.ctid from simba_key_count c
            where (select s.id from simba_session s where s.id = c.session) is null for update skip locked
        ));
        insert into simba_key_count values (p_session, total / 32, total);
    end if;
    return total;
end $$;

-- Creates the rows of keys that have none, and then draws their tokens.
create or replace function simba_key_create(p_session uuid, p_names text[], out names text[], out tokens bigint[])
language plpgsql as $$
declare
    instant bigint := simba_now();
    places tid[];
    family text;
    former text;
    base bigint;
    drawn bigint;
begin
    -- In the order of the names, so that two callers with the same ones cannot block each other.
    with created as (
        insert into simba_lease (name, token, session, changed_us)
        select distinct g.name collate "C", 1, p_session, instant from unnest(p_names) as g (name) order by 1
        on conflict do nothing
        returning name, ctid
    )
    select coalesce(array_agg(c.name), '{}'), array_agg(c.ctid) into names, places from created c;

    for n in 1..cardinality(names) loop
        family := split_part(names[n], '=', 1);
        while family is distinct from former loop
            select f.token, f.name into base, former from simba_lease f where f.name = family;
            if not found then
                insert into simba_lease (name, token, changed_us) values (family, 1, instant) on conflict do nothing;
            end if;
        end loop;

        -- Another `changed_us` tells the trigger that no person has done this.
        drawn := nextval('simba_keyed_token') + base + (simba_floors())[3];
        update simba_lease set token = drawn, changed_us = instant + 1 where ctid = places[n];
        tokens[n] := drawn;
    end loop;
end $$;

-- Returns a row for each name: the versions, the token, the holder's number and the holder, and then the
-- session's count. No row: the session is over.
create or replace function simba_key_acquire(
    p_session uuid, p_names text[], p_once text[], p_listener bigint, p_queues boolean, p_tell boolean, p_limit_ms int
) returns table (answer text[], key_count bigint) language plpgsql
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
    -- Both may wait for another transaction, so they come before any new row.
    floors bigint[] := simba_floors();
    checked bigint := simba_check_sequence();
    is_simple boolean := cardinality(p_names) = 1;
    created tid;
    drawn bigint;
    taken text[];
    queued text[] := '{}';
    won record;
    refused text[];
    versions text[];
    instant bigint;
begin
    if own.id is null then
        return;
    end if;

    -- The fast path: one key of a known family, which has no row and no queue.
    if is_simple and p_queues then
        perform from simba_queue q where q.name = p_names[1] limit 1;
        is_simple := not found;
    end if;
    if is_simple then
        instant := simba_now();
        insert into simba_lease (name, token, session, changed_us)
        select p_names[1], 1, p_session, instant from simba_lease f
        where f.name = split_part(p_names[1], '=', 1) and not exists (select from simba_lease l where l.name = p_names[1])
        on conflict do nothing returning ctid into created;
    end if;
    if created is not null then
        -- As in `simba_key_create`, both parts of the token are read after the insert.
        update simba_lease set changed_us = instant + 1,
            token = (select f.token from simba_lease f where f.name = split_part(p_names[1], '=', 1)) + nextval('simba_keyed_token')
                + floors[3]
        where ctid = created returning token into drawn;
        key_count := simba_key_add(p_session, 1);

        if own.expires_us <= simba_now() then
            raise exception 'the session ran out while this call waited' using errcode = 'SB002';
        end if;
        answer := array[own.version + key_count - 1, own.version + key_count, drawn, 0];
        return next;
        return;
    end if;

    taken := array(select g.name from unnest(p_names) as g (name) where (select true from simba_lease l where l.name = g.name));
    if cardinality(taken) > 0 then
        perform simba_keyed_expire(taken, p_tell);
        taken := array(select g.name from unnest(taken) as g (name) where (select true from simba_lease l where l.name = g.name));
    end if;

    if p_queues then
        queued := array(select g.name from unnest(p_names) as g (name) where (select true from simba_queue q where q.name = g.name limit 1));
    end if;
    if cardinality(queued) > 0 then
        taken := taken || array(
            select g.name from unnest(queued) as g (name) where (
                select q.session <> p_session and simba_lasts(q.kept_us)
                    and (select s.expires_us from simba_session s where s.id = q.session) > simba_now()
                from simba_queue q where q.name = g.name order by q.place_us limit 1
            )
        );
    end if;

    won := simba_key_create(p_session, array(select g.name from unnest(p_names) as g (name) where g.name <> all(taken)));
    key_count := simba_key_add(p_session, cardinality(won.names));
    versions := array[own.version + key_count - cardinality(won.names), own.version + key_count];

    if cardinality(won.names) > 0 and cardinality(queued) > 0 then
        perform simba_leave(p_session, won.names);
    end if;
    if cardinality(won.names) < cardinality(p_names) then
        refused := array(
            select g.name from unnest(p_names) as g (name)
            where (select l.session from simba_lease l where l.name = g.name) is distinct from p_session
        );
        if cardinality(refused) = cardinality(p_names) then
            -- Nobody relies on a refusal.
            perform simba_hurry();
        end if;
        if p_queues and p_listener is not null then
            perform simba_join(p_session, array(select unnest(refused) except select unnest(p_once)), p_listener);
        end if;
    end if;

    instant := simba_now();
    if own.expires_us <= instant then
        raise exception 'the session ran out while this call waited' using errcode = 'SB002';
    end if;

    if cardinality(won.names) = cardinality(p_names) then
        for n in 1..cardinality(p_names) loop
            answer := versions || array[won.tokens[array_position(won.names, p_names[n])]::text, '0'];
            return next;
        end loop;
        return;
    end if;

    return query select versions || array[
        l.token::text, (l.session <> p_session)::int::text,
        s.node, s.host, s.pid::text, s.client, least(s.lease_us, greatest(s.expires_us - instant, 0))::text
    ], key_count
    from unnest(p_names) with ordinality as g (name, place)
    left join lateral (select l.token, l.session from simba_lease l where l.name = g.name offset 0) l on true
    left join lateral (select * from simba_session s where s.id = l.session and s.id <> p_session offset 0) s on true
    order by g.place;
end $$;

-- Deletes those of the keys that the session owns and no transaction has locked, and returns their names. It
-- runs with the privileges of its owner and checks those of its caller, like `simba_keyed_delete`.
create or replace function simba_key_delete(p_session uuid, p_names text[], p_tokens bigint[]) returns text[]
language plpgsql security definer as $$
declare
    -- The caller counts them, so the trigger `simba_count` must not.
    counted text := set_config('simba.counted_' || replace(p_session::text, '-', ''), 'yes', true);
    freed text[];
begin
    if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user), 'simba_lease'::text, 'update'::text) then
        raise exception 'permission denied for table simba_lease' using errcode = '42501';
    end if;

    if cardinality(p_names) = 1 and strpos(p_names[1], '=') > 0 then
        delete from simba_lease where ctid = (
            select l.ctid from simba_lease l
            where l.name = p_names[1] and l.token = p_tokens[1] and l.session is not distinct from p_session for update skip locked
        );
        return case when found then p_names else '{}' end;
    end if;

    with gone as (
        delete from simba_lease where ctid = any(array(
            select f.ctid from unnest(p_names, p_tokens) as g (name, token), lateral (
                select l.ctid from simba_lease l
                where l.name = g.name and l.token = g.token and l.session is not distinct from p_session and strpos(l.name, '=') > 0
                for update skip locked
            ) f
        )) returning name
    )
    select coalesce(array_agg(name), '{}') into freed from gone;
    return freed;
end $$;
-- No caller may put tables of its own into the function's search path.
do $$ begin
    execute format(
        'alter function simba_key_delete set search_path = %s, pg_temp',
        (select relnamespace::regnamespace from pg_class where oid = 'simba_lease'::regclass)
    );
end $$;

-- Like `simba_release`, which it calls for named leases, locked rows and a session that is over.
create or replace function simba_key_release(
    p_session uuid, p_names text[], p_tokens bigint[], p_queues boolean, p_tell boolean, p_limit_ms int
) returns table (before bigint, after bigint, busy bigint, key_count bigint) language plpgsql
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
    begun text := simba_begin(p_limit_ms);
    ends_us bigint;
    freed text[] := '{}';
    hurried text;
    may_have_waiters boolean := true;
begin
    select s.version, s.version, 0, s.expires_us into before, after, busy, ends_us from simba_session s where s.id = p_session for update;
    if ends_us > simba_now() then
        freed := simba_key_delete(p_session, p_names, p_tokens);
    end if;

    if cardinality(freed) > 0 then
        hurried := simba_hurry();
        if p_queues then
            -- The first steps of `simba_call`, which are all that one key without a queue needs.
            if cardinality(freed) = 1 and pg_try_advisory_xact_lock_shared(782140265, hashtext(freed[1]) & 63) then
                perform from simba_queue q where q.name = freed[1] limit 1;
                may_have_waiters := found;
            end if;
            if may_have_waiters then
                perform simba_call(freed);
            end if;
        elsif p_tell then
            perform simba_tell(freed);
        end if;
    end if;

    if cardinality(freed) < cardinality(p_names) then
        if p_queues then
            select r.after, r.busy into after, busy from simba_queue_release(p_session, p_names, p_tokens, p_limit_ms) r;
        else
            select r.after, r.busy into after, busy from simba_release(p_session, p_names, p_tokens, p_tell, p_limit_ms) r;
        end if;
        perform simba_keyed_delete(p_names);
    end if;

    if after is not null then
        key_count := simba_key_add(p_session, cardinality(freed));
        before := before + key_count - cardinality(freed);
        after := after + key_count;
        return next;
    end if;
end $$;

-- Like `simba_keep_alive`. It locks the session first, so that the count and the list belong together.
create or replace function simba_key_keep_alive(p_session uuid, p_known bigint, p_queues boolean, p_tell boolean, p_limit_ms int)
returns table (lease_us bigint, version bigint, names text[], tokens bigint[], key_count bigint) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
begin
    perform from simba_session s where s.id = p_session for update;
    key_count := simba_key_add(p_session, 0);

    if p_queues then
        select k.* into lease_us, version, names, tokens from simba_queue_keep_alive(p_session, p_known - key_count, p_limit_ms) k;
    else
        select k.* into lease_us, version, names, tokens from simba_keep_alive(p_session, p_known - key_count, p_tell, p_limit_ms) k;
    end if;

    if found then
        version := version + key_count;
        return next;
    end if;
end $$;
