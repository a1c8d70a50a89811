
-- Keyed locks.
--
-- A held key has a row `~FAMILY=KEY` in `simba_lease`, and a free one has none. Its token is the sum of the
-- sequence, of the token in the row `~FAMILY`, which only a raise changes, and of what failovers have added.
-- So the acquires of a family share no lock.
--
-- An acquire draws the token after it has inserted the row. The previous term had drawn its own before it
-- committed, so a transaction that stalls at any point still gets the higher one. The sequence must not
-- cache: each connection would draw from a range of its own.

create sequence if not exists simba_keyed_token cache 1;

-- Deletes the rows of those keys that are free. A row that a fenced transaction has locked stays until a
-- later sweep. It runs with the privileges of its owner, so that no other role needs to delete from
-- `simba_lease`, which would reset the tokens of named leases.
--
-- Everybody may execute a function by default, so it checks that its caller may change leases. Here
-- `current_user` is the owner, and the caller is the connection's role.
create or replace function simba_keyed_delete(p_names text[]) returns void language plpgsql security definer as $$
begin
    if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user), 'simba_lease'::text, 'update'::text) then
        raise exception 'permission denied for table simba_lease' using errcode = '42501';
    end if;

    delete from simba_lease where ctid = any(array(
        select f.ctid from unnest(p_names) as g (name), lateral (
            select l.ctid from simba_lease l
            where l.name = g.name and strpos(l.name, '=') > 0 and (select s.id from simba_session s where s.id = l.session) is null
            for update skip locked
        ) f
    ));
end $$;
-- No caller may put tables of its own into the function's search path.
do $$ begin
    execute format(
        'alter function simba_keyed_delete set search_path = %s, pg_temp',
        (select relnamespace::regnamespace from pg_class where oid = 'simba_lease'::regclass)
    );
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
