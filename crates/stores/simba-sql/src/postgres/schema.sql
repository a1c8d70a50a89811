-- Simba's tables and functions, version 3. They may be in any schema of the user's search path, together with
-- other tables. This script can be repeated, and upgrades the schema of any earlier release.
--
-- The library calls one function in each statement, and so in each transaction. A function works in this
-- order:
--
-- 1. It locks the row of the caller's session, and reads the clock after that. A statement that has waited
--    for a lock still has the time at which it began. With that time it would renew a session whose leases
--    others have taken meanwhile.
-- 2. It deletes a session that has expired, in the transaction that gives away the session's leases. A lease
--    is free if its session has no row, so an expired session never revives.
-- 3. It first reads other sessions without a lock. If one seems expired, it locks the row and checks the
--    clock again. It skips a row that another transaction has locked: the owner may be renewing the session,
--    or another client taking its leases.
--
-- No transaction waits for another session or for a lease: a locked lease counts as held. So transactions
-- never wait for each other in a circle. They wait only for the caller's own session, and for a name that
-- another transaction is creating.
--
-- The time of a call grows with its names, not with their square, whatever the server's statistics say. They
-- are often wrong: a lease is free or held within an instant, and a plan may be as old as its connection. So
-- no statement leaves the planner a choice. A subquery with `offset 0`, or one that returns a value, looks up
-- each name or session by itself, and `simba_begin` makes it use the primary key.

create table if not exists simba_meta (
    key   text primary key,
    value text not null
);

-- One row for each session. Half of each page stays free, so that a renewal changes no other page and no
-- index.
create table if not exists simba_session (
    id         uuid primary key,
    expires_us bigint not null,                     -- the server's clock, microseconds since 1970
    renewed_us bigint not null,
    lease_us   bigint not null,
    version    bigint not null default 0,           -- how often the session's set of leases has changed
    node       text not null,
    host       text not null,
    pid        bigint not null,
    client     text not null
) with (fillfactor = 50);

-- One row for each name. Only rows of keyed locks are deleted, so no token repeats.
create table if not exists simba_lease (
    name       text collate "C" primary key,        -- compared byte for byte; "namespace/name" in a namespace
    token      bigint not null,                     -- above 0
    session    uuid,
    changed_us bigint not null default 0            -- when a function last changed the owner
);

create index if not exists simba_lease_session on simba_lease (session) where session is not null;

-- One row for each schedule: the last claimed instant, and the token of the term that claimed it.
create table if not exists simba_fire (
    name       text collate "C" primary key,        -- like the name of its lease
    planned_ms bigint not null,                     -- milliseconds since 1970, UTC
    token      bigint not null check (token > 0),
    finished   boolean not null
);

-- The clock. PostgreSQL inlines a function of one expression.
create or replace function simba_now() returns bigint language sql volatile as $$
    select (extract(epoch from clock_timestamp()) * 1000000)::bigint
$$;

create or replace function simba_version() returns int language sql immutable as $$ select 3 $$;

-- For roles with other settings. A result must be on the disk before the client gets it.
create or replace function simba_adjust(p_limit_ms int) returns text language plpgsql as $$
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception 'leases need transactions that are read committed, and this user''s are %',
            current_setting('transaction_isolation') using errcode = 'SB001';
    end if;
    perform set_config('synchronous_commit', 'on', true);
    return set_config('lock_timeout', p_limit_ms::text, true);
end $$;

-- Starts each call, and limits its waits to the limit of the caller. PostgreSQL inlines it. Without
-- sequential scans, a plan for an empty table stays good when the table has grown. The server adds a huge
-- cost to those that are left, for which it would compile the plan.
create or replace function simba_begin(p_limit_ms int) returns text language sql as $$
    select case
        when current_setting('transaction_isolation') = 'read committed' and current_setting('synchronous_commit') <> 'off'
        then set_config('lock_timeout', p_limit_ms::text, true)
        else simba_adjust(p_limit_ms)
    end || set_config('enable_seqscan', 'off', true) || set_config('jit', 'off', true)
$$;

-- For releases, which do not wait for the disk. If a crash undoes one, it also undoes the session's version.
-- So the next renewal lists the lease, and the owner releases it again. If another client has acquired the
-- lease meanwhile, its transaction waited for the disk. The server writes its log in order, so that
-- transaction also saved the release.
create or replace function simba_hurry() returns text language sql as $$
    select set_config('synchronous_commit', 'off', true)
$$;

-- Announces released names. An empty name stands for many.
create or replace function simba_tell(p_names text[]) returns void language plpgsql as $$
begin
    if cardinality(p_names) > 64 then
        perform pg_notify('simba_freed', '');
    else
        perform pg_notify('simba_freed', name) from unnest(p_names) as name;
    end if;
end $$;

-- Deletes a session whose row is locked. This frees all its leases, although their rows still name it.
create or replace function simba_end(p_session uuid, p_tell boolean) returns void language plpgsql as $$
begin
    delete from simba_session where id = p_session;
    if p_tell then
        perform simba_tell(array(select name from simba_lease where session = p_session limit 65));
    end if;
end $$;

-- Locks the caller's session, and returns it if it is alive. Null: it is over.
create or replace function simba_live(p_session uuid, p_tell boolean) returns simba_session language plpgsql as $$
declare
    own simba_session;
begin
    select * into own from simba_session where id = p_session for update;
    if own.expires_us <= simba_now() then
        perform simba_end(p_session, p_tell);
        return null;
    end if;
    return own;
end $$;

create or replace function simba_open(
    p_session uuid, p_lease_us bigint, p_node text, p_host text, p_pid bigint, p_client text, p_limit_ms int
) returns void language plpgsql as $$
declare
    instant bigint;
    begun text := simba_begin(p_limit_ms);
begin
    instant := simba_now();
    -- Deletes some expired sessions of dead owners.
    delete from simba_session where id in (
        select id from simba_session where expires_us <= instant limit 16 for update skip locked
    );
    insert into simba_session (id, expires_us, renewed_us, lease_us, node, host, pid, client)
    values (p_session, instant + p_lease_us, instant, p_lease_us, p_node, p_host, p_pid, p_client);
end $$;

-- Returns the lease time and the version, and the leases unless the caller knows the version. No row: the
-- session is over.
create or replace function simba_keep_alive(p_session uuid, p_known bigint, p_tell boolean, p_limit_ms int)
returns table (lease_us bigint, version bigint, names text[], tokens bigint[]) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
    instant bigint;
begin
    if own.id is null then
        return;
    end if;
    instant := simba_now();
    update simba_session set expires_us = instant + own.lease_us, renewed_us = instant where id = p_session;
    lease_us := own.lease_us;
    version := own.version;
    if p_known is distinct from own.version then
        select coalesce(array_agg(l.name), '{}'), coalesce(array_agg(l.token), '{}') into names, tokens
        from simba_lease l where l.session = p_session;
    end if;
    return next;
end $$;

-- Returns one row: the versions, and for each name, in the order of the arguments, its token and the number
-- of its holder. The number is 0 for the caller, null if unknown, and otherwise the position in the lists of
-- holders. No row: the session is over.
create or replace function simba_acquire(p_session uuid, p_names text[], p_tell boolean, p_limit_ms int)
returns table (
    before bigint, after bigint, tokens bigint[], holders bigint[],
    nodes text[], hosts text[], pids bigint[], clients text[], left_us bigint[]
) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
    -- Planning each statement again for its arrays takes longer than running it.
    planned text := set_config('plan_cache_mode', 'force_generic_plan', true);
    instant bigint;
    won bigint := 0;
    taken bigint;
    wanted text[];
    owners uuid[];
    dead uuid[];
    ended uuid;
begin
    if own.id is null then
        return;
    end if;
    before := own.version;

    -- Creates new names in their order, so that two callers with the same ones cannot block each other.
    if exists (select from unnest(p_names) as g (name) where (select l.token from simba_lease l where l.name = g.name) is null)
    then
        insert into simba_lease (name, token, session, changed_us)
        select given.name, simba_next_token(0), p_session, simba_now()
        from (select distinct unnest(p_names) collate "C" as name) as given
        where (select l.token from simba_lease l where l.name = given.name) is null
        order by given.name
        on conflict do nothing;
        get diagnostics won = row_count;
    end if;

    -- Locks the leases that seem free, and takes those that still are.
    instant := simba_now();
    select array_agg(f.name), array_remove(array_agg(distinct f.session), null) into wanted, owners
    from (select distinct unnest(p_names) collate "C" as name order by name) g, lateral (
        select l.name, l.session from simba_lease l
        where l.name = g.name and l.session is distinct from p_session
            and (select s.expires_us from simba_session s where s.id = l.session) > instant is not true
        for update skip locked
    ) f;
    if cardinality(owners) > 0 then
        dead := array(
            select s.id from simba_session s
            where s.id = any(owners) and s.id <> p_session and s.expires_us <= instant
            order by s.id for update skip locked
        );
        instant := simba_now();
        for ended in select s.id from simba_session s where s.id = any(dead) and s.expires_us <= instant loop
            perform simba_end(ended, p_tell);
        end loop;
    end if;
    if wanted is not null then
        update simba_lease l set token = simba_next_token(l.token), session = p_session, changed_us = instant
        where l.name = any(wanted) and l.token < 9223372036854775807
            and (select s.id from simba_session s where s.id = l.session) is null;
        get diagnostics taken = row_count;
        won := won + taken;
    end if;
    after := before + won;
    if won > 0 then
        update simba_session set version = after where id = p_session;
    end if;

    -- No more waits follow. A session that has expired meanwhile gets nothing.
    instant := simba_now();
    if own.expires_us <= instant then
        raise exception 'the session ran out while this call waited' using errcode = 'SB002';
    end if;
    select array_agg(l.token order by g.place), array_agg(case when l.session = p_session then 0 end order by g.place)
    into tokens, holders
    from unnest(p_names) with ordinality as g (name, place), lateral (
        select l.token, l.session from simba_lease l where l.name = g.name offset 0
    ) l;
    if array_position(holders, null) is null then
        return next;
        return;
    end if;
    with found as (
        select g.place, l.token, l.session, s.*
        from unnest(p_names) with ordinality as g (name, place) cross join lateral (
            select l.token, l.session from simba_lease l where l.name = g.name offset 0
        ) l left join lateral (
            select s.id as holder, s.node, s.host, s.pid, s.client,
                least(s.lease_us, greatest(s.expires_us - instant, 0)) as remaining
            from simba_session s where s.id = l.session and s.id <> p_session offset 0
        ) s on true
    ), numbered as (
        -- Names without a holder come last.
        select f.*, dense_rank() over (order by f.holder) as number from found f
    ), holding as (
        select distinct on (f.number) f.* from numbered f where f.holder is not null order by f.number
    )
    select
        (select array_agg(f.token order by f.place) from numbered f),
        (select array_agg(case when f.session = p_session then 0 when f.holder is not null then f.number end order by f.place)
            from numbered f),
        array_agg(h.node order by h.number), array_agg(h.host order by h.number), array_agg(h.pid order by h.number),
        array_agg(h.client order by h.number), array_agg(h.remaining order by h.number), array_agg(h.holder)
    into tokens, holders, nodes, hosts, pids, clients, left_us, owners
    from holding h;
    -- If a holder has more left than its lease time, the clock has stepped back. It then gets one lease time
    -- from now. Otherwise a dead owner would keep its leases for the length of the step.
    update simba_session s set expires_us = instant + s.lease_us where s.id in (
        select f.id from simba_session f
        where f.id = any(owners) and f.id <> p_session and f.expires_us > instant + f.lease_us
        order by f.id for update skip locked
    );
    return next;
end $$;

-- Returns the versions before and after, and how many leases it could not release because another transaction
-- has locked them. Waiting for that transaction would delay the session's renewal. No row: the session is
-- over.
create or replace function simba_release(p_session uuid, p_names text[], p_tokens bigint[], p_tell boolean, p_limit_ms int)
returns table (before bigint, after bigint, busy bigint) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
    planned text := set_config('plan_cache_mode', 'force_generic_plan', true);
    freed text[];
begin
    if own.id is null then
        return;
    end if;
    -- Another client that tries to acquire one locks its row for a moment, too.
    for attempt in 1..20 loop
        freed := array(
            select f.name
            from (select distinct name collate "C" as name, token from unnest(p_names, p_tokens) as g (name, token) order by 1) g,
            lateral (
                select l.name from simba_lease l
                where l.name = g.name and l.token = g.token and l.session is not distinct from p_session
                for update skip locked
            ) f
        );
        busy := 0;
        exit when cardinality(freed) = cardinality(p_names);
        select count(*) - cardinality(freed) into busy
        from (select distinct name, token from unnest(p_names, p_tokens) as g (name, token)) g
        where (select l.token = g.token and l.session = p_session from simba_lease l where l.name = g.name);
        exit when busy = 0;
        perform pg_sleep(0.005);
    end loop;
    before := own.version;
    after := before;
    if cardinality(freed) > 0 then
        update simba_lease l set session = null, changed_us = simba_now() where l.name = any(freed);
        after := before + cardinality(freed);
        update simba_session set version = after where id = p_session;
        perform simba_hurry();
        if p_tell then
            perform simba_tell(freed);
        end if;
    end if;
    return next;
end $$;

-- Claims an instant of a schedule. Returns a row without an instant if it is granted, otherwise the claim
-- that prevents it. No row: the session does not own the lease with that token. No other client can take the
-- lease meanwhile, because the session is locked.
create or replace function simba_claim(
    p_session uuid, p_name text, p_token bigint, p_planned_ms bigint, p_again boolean, p_tell boolean, p_limit_ms int
) returns table (planned_ms bigint, token bigint, finished boolean) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
begin
    if own.id is null or not exists (
        select from simba_lease l where l.name = p_name and l.session = p_session and l.token = p_token
    ) then
        return;
    end if;
    insert into simba_fire as f values (p_name, p_planned_ms, p_token, false)
    on conflict (name) do update set planned_ms = p_planned_ms, token = p_token, finished = false
    where f.token <= p_token and (
        f.planned_ms < p_planned_ms
        or f.planned_ms = p_planned_ms and not f.finished and (f.token = p_token or p_again)
    );
    if not found then
        select f.planned_ms, f.token, f.finished into planned_ms, token, finished from simba_fire f where f.name = p_name;
    elsif own.expires_us <= simba_now() then
        raise exception 'the session ran out while this call waited' using errcode = 'SB002';
    end if;
    return next;
end $$;

-- Records that a run has finished. Returns whether this token has claimed that instant last.
create or replace function simba_finish(p_name text, p_token bigint, p_planned_ms bigint, p_limit_ms int)
returns boolean language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
begin
    update simba_fire f set finished = true
    where f.name = p_name and f.planned_ms = p_planned_ms and f.token = p_token;
    return found;
end $$;

-- Ends a session, and returns whether it was alive.
create or replace function simba_close(p_session uuid, p_tell boolean, p_limit_ms int) returns boolean language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
begin
    if own.id is null then
        return false;
    end if;
    perform simba_end(p_session, p_tell);
    return true;
end $$;

-- Returns the new token of the lease, and whether the lease was freed. No row: it is free already.
create or replace function simba_force_release(p_name text, p_token bigint, p_tell boolean, p_limit_ms int)
returns table (token bigint, freed boolean) language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    holder uuid;
    lease simba_lease;
begin
    loop
        select l.session into holder from simba_lease l where l.name = p_name;
        -- Locks the session first, as all functions do.
        perform from simba_session s where s.id = holder for update;
        -- A long wait here would delay the session's renewal.
        for attempt in 1..20 loop
            select * into lease from simba_lease l where l.name = p_name for update skip locked;
            exit when found or not exists (select from simba_lease l where l.name = p_name);
            perform pg_sleep(0.005);
            if attempt = 20 then
                raise exception 'a transaction works under the lease' using errcode = 'SB003';
            end if;
        end loop;
        exit when lease.session is not distinct from holder;
    end loop;
    -- An expired session holds nothing, although the row still names it.
    if not exists (select from simba_session s where s.id = holder and s.expires_us > simba_now()) then
        return;
    end if;
    token := lease.token;
    freed := lease.token = p_token;
    if freed then
        -- The last token cannot rise, and nobody can acquire the lease again.
        token := least(lease.token, 9223372036854775806) + 1;
        update simba_lease l set session = null, token = simba_force_release.token, changed_us = simba_now()
        where l.name = p_name;
        update simba_session s set version = s.version + 1 where s.id = holder;
        if p_tell then
            perform simba_tell(array[p_name]);
        end if;
    end if;
    return next;
end $$;

-- Raises the version of a session when a person changes its leases, so that the owner reads its list. The
-- functions set `changed_us`, and a person does not, which tells the two apart. One rise for each transaction
-- is enough. More would take minutes for thousands of leases, during which the owner cannot renew. A setting
-- that ends with the transaction remembers the rise. Each statement parses the conditions of triggers and the
-- checks of tables again, so there is one, and it is short.
create or replace function simba_count() returns trigger language plpgsql as $$
declare
    owner uuid;
    mark text;
begin
    if new.token <= 0 then
        raise exception 'the token of % would be %, and tokens are above 0', new.name, new.token;
    end if;
    foreach owner in array array_remove(array[old.session, new.session], null) loop
        mark := 'simba.counted_' || replace(owner::text, '-', '');
        if current_setting(mark, true) is distinct from 'yes' then
            update simba_session s set version = s.version + 1 where s.id = owner;
            perform set_config(mark, 'yes', true);
        end if;
    end loop;
    return null;
end $$;

create or replace trigger simba_lease_insert after insert on simba_lease for each row
when (new.changed_us = 0) execute function simba_count();

create or replace trigger simba_lease_update after update on simba_lease for each row
when (new.changed_us = old.changed_us) execute function simba_count();

create or replace trigger simba_lease_delete after delete on simba_lease for each row
execute function simba_count();
