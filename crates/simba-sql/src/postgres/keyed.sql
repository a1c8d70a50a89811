
-- Keyed locks, version 1. They are an addition, and programs that do not know them cannot name their rows.
--
-- A held key has a row `~FAMILY=KEY` in `simba_lease`, and a free one has none. Its token is the sum of the
-- sequence and of the token in the row `~FAMILY`, which only a raise changes. So the acquires of a family
-- share no lock.
--
-- An acquire draws the token after it has inserted the row. The previous term had drawn its own before it
-- committed, so a transaction that stalls at any point still gets the higher one. The sequence must not
-- cache: each connection would draw from a range of its own.

create sequence if not exists simba_keyed_token cache 1;

-- Deletes the rows of those keys that are free. A row that a fenced transaction has locked stays until a
-- later sweep. It runs with the privileges of its owner, so that no other role needs to delete from
-- `simba_lease`, which would reset the tokens of named leases.
create or replace function simba_keyed_delete(p_names text[]) returns void language plpgsql security definer as $$
begin
    delete from simba_lease where ctid = any(array(
        select f.ctid from unnest(p_names) as g (name), lateral (
            select l.ctid from simba_lease l
            where l.name = g.name and strpos(l.name, '=') > 0 and (select s.id from simba_session s where s.id = l.session) is null
            for update skip locked
        ) f
    ));
end $$;

-- Like `simba_keyed_delete`, and first ends the expired sessions that own these keys.
create or replace function simba_keyed_expire(p_names text[], p_tell boolean) returns void language plpgsql as $$
declare
    owners uuid[] := array(select (select l.session from simba_lease l where l.name = g.name) from unnest(p_names) as g (name));
    instant bigint := simba_now();
    ended uuid;
begin
    for ended in select s.id from simba_session s where s.id = any(owners) and s.expires_us <= instant for update skip locked loop
        perform simba_end(ended, p_tell);
    end loop;
    -- An owner with more time left than its lease duration has seen the clock step back.
    update simba_session s set expires_us = instant + s.lease_us where s.id = any(array(
        select f.id from simba_session f where f.id = any(owners) and f.expires_us > simba_now() + f.lease_us for update skip locked
    ));
    perform simba_keyed_delete(p_names);
end $$;

-- Returns a row for each name, in the form of `simba_acquire_one`. No row: the session is over.
create or replace function simba_keyed_acquire(
    p_session uuid, p_names text[], p_once text[], p_listener bigint, p_queues boolean, p_tell boolean, p_limit_ms int
) returns setof text[] language plpgsql set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
    begun text := simba_begin(p_limit_ms);
    own simba_session := simba_live(p_session, p_tell);
    present text[];
    queued text[] := '{}';
    kept text[] := '{}';
    won text[];
    refused text[];
    instant bigint;
begin
    if own.id is null then
        return;
    end if;
    present := array(select g.name from unnest(p_names) as g (name) where (select true from simba_lease l where l.name = g.name));
    if cardinality(present) > 0 then
        perform simba_keyed_expire(present, p_tell);
    end if;
    if p_queues then
        queued := array(select g.name from unnest(p_names) as g (name) where (select true from simba_queue q where q.name = g.name limit 1));
    end if;
    if cardinality(queued) > 0 then
        kept := array(
            select g.name from unnest(queued) as g (name) where (
                select q.session <> p_session and simba_lasts(q.kept_us)
                    and (select s.expires_us from simba_session s where s.id = q.session) > simba_now()
                from simba_queue q where q.name = g.name order by q.place_us limit 1
            )
        );
    end if;

    -- In the order of the names, so that two callers with the same ones cannot block each other.
    instant := simba_now();
    with created as (
        insert into simba_lease (name, token, session, changed_us)
        select g.name, 1, case when strpos(g.name, '=') > 0 then p_session end, instant
        from (select distinct unnest(array[n.name, split_part(n.name, '=', 1)]) collate "C" as name from unnest(p_names) as n (name)) g
        where g.name <> all(kept) and (select true from simba_lease l where l.name = g.name) is null
        order by g.name
        on conflict do nothing
        returning name, session
    )
    select coalesce(array_agg(c.name), '{}') into won from created c where c.session is not null;
    if cardinality(won) > 0 then
        -- Another `changed_us` tells the trigger that no person has done this.
        update simba_lease l set changed_us = instant + 1,
            token = nextval('simba_keyed_token') + (select f.token from simba_lease f where f.name = split_part(l.name, '=', 1))
        where l.name = any(won);
        update simba_session set version = own.version + cardinality(won) where id = p_session;
        if cardinality(queued) > 0 then
            perform simba_leave(p_session, won);
        end if;
    end if;
    if cardinality(won) < cardinality(p_names) then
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
    return query select array[
        own.version::text, (own.version + cardinality(won))::text, l.token::text, (l.session <> p_session)::int::text,
        s.node, s.host, s.pid::text, s.client, least(s.lease_us, greatest(s.expires_us - instant, 0))::text
    ]
    from unnest(p_names) with ordinality as g (name, place)
    left join lateral (select l.token, l.session from simba_lease l where l.name = g.name offset 0) l on true
    left join lateral (select * from simba_session s where s.id = l.session and s.id <> p_session offset 0) s on true
    order by g.place;
end $$;

-- Deletes the rows of sessions that are over. `p_prefix` is the namespace and `~`.
create or replace function simba_keyed_sweep(p_prefix text, p_tell boolean) returns void language plpgsql
set enable_seqscan = off set jit = off set lock_timeout = 1000 as $$
declare
    instant bigint := simba_now();
    hurried text := simba_hurry();
    behind text := p_prefix || chr(127);
begin
    perform simba_keyed_expire(array(
        select l.name from simba_lease l
        where l.name > p_prefix and l.name < behind and strpos(l.name, '=') > 0
            and (select s.expires_us from simba_session s where s.id = l.session) > instant is not true
        limit 20000
    ), p_tell);
    if has_table_privilege(to_regclass('simba_queue'), 'delete') then
        delete from simba_queue where ctid = any(array(
            select q.ctid from simba_queue q
            where q.name > p_prefix and q.name < behind
                and (select s.expires_us from simba_session s where s.id = q.session) > instant is not true
            for update skip locked
        ));
    end if;
end $$;

-- Whoever may use the sessions may use keyed locks. No caller may put tables of its own into the search path
-- of `simba_keyed_delete`.
do $$
declare
    grantee text;
begin
    if not has_table_privilege('simba_lease', 'delete') then
        raise exception 'only the owner of simba_lease can add keyed locks' using errcode = '42501';
    end if;
    execute format(
        'alter function simba_keyed_delete set search_path = %s, pg_temp',
        (select relnamespace::regnamespace from pg_class where oid = 'simba_lease'::regclass)
    );
    for grantee in
        select distinct case a.grantee when 0 then 'public' else a.grantee::regrole::text end
        from pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a
        where c.oid = 'simba_session'::regclass and a.privilege_type = 'DELETE'
    loop
        execute format('grant usage on sequence simba_keyed_token to %s', grantee);
    end loop;
end $$;

insert into simba_meta (key, value) values ('keyed_locks', '1') on conflict (key) do nothing;
