
-- The fast paths of nodes with `broadcast=off`, which join no queue and notify nobody. For other calls, such
-- nodes use the functions that those of the queues are built on.

-- A fast path of `simba_acquire` for one released lease, the most frequent case. All other cases go to
-- `simba_acquire`. Returns the versions, the token, the holder's number and the holder. Null: the session is
-- over.
create or replace function simba_acquire_one(p_session uuid, p_name text, p_tell boolean, p_limit_ms int)
returns text[] language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
    counted bigint;
    ends_us bigint;
    instant bigint;
    raised bigint;
    answer text[];
begin
    select version, expires_us into counted, ends_us from simba_session where id = p_session for update;
    instant := simba_now();
    if ends_us > instant then
        update simba_lease set token = simba_next_token(token), session = p_session, changed_us = instant
        where ctid = (
            select l.ctid from simba_lease l
            where l.name = p_name and l.session is null and l.token < 9223372036854775807
            for update skip locked
        )
        returning token into raised;
        if raised is not null then
            update simba_session set version = counted + 1 where id = p_session;
            return array[counted, counted + 1, raised, 0];
        end if;
    end if;
    select array[
        a.before::text, a.after::text, a.tokens[1]::text, a.holders[1]::text,
        a.nodes[1], a.hosts[1], a.pids[1]::text, a.clients[1], a.left_us[1]::text
    ] into answer from simba_acquire(p_session, array[p_name], p_tell, p_limit_ms) a;
    return answer;
end $$;

-- A fast path of `simba_release` for one lease of the caller. All other cases go to `simba_release`. Returns
-- the versions, and how many leases it could not release. Null: the session is over.
create or replace function simba_release_one(p_session uuid, p_name text, p_token bigint, p_tell boolean, p_limit_ms int)
returns bigint[] language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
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
            select l.ctid from simba_lease l
            where l.name = p_name and l.token = p_token and l.session is not distinct from p_session
            for update skip locked
        );
        if found then
            update simba_session set version = counted + 1 where id = p_session;
            perform simba_hurry();
            if p_tell then
                perform pg_notify('simba_freed', p_name);
            end if;
            return array[counted, counted + 1, 0];
        end if;
    end if;
    select array[r.before, r.after, r.busy] into answer
    from simba_release(p_session, array[p_name], array[p_token], p_tell, p_limit_ms) r;
    return answer;
end $$;
