
-- A part of keyed locks that `simba_key_acquire` supersedes. Only older programs, and sessions that cannot
-- use key counts, call it.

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
