
-- Token floors.
--
-- A standby that is promoted may lack the last grants, and would issue their tokens again. So the first grant
-- on another server records floors that are a million above the highest tokens that have arrived. No row of a
-- lease changes until its next grant, so owners keep their tokens, and a name without a row starts at the
-- floor.
--
-- Tokens below 2^30 have a floor of their own, so that one name with huge tokens pushes no other out of a
-- 32-bit column. Those above 2^62 are left out, because every huge name would run out of tokens.
--
-- The role of a node may only insert into `simba_meta`. So each server has a row `floor_N`, and the last one
-- counts: {low floor, high floor, what keyed tokens add, system identifier, timeline}.

-- The system identifier and the timeline. Null: the server refuses these functions, as Aurora does. The
-- timeline of the last checkpoint would be late.
create or replace function simba_server() returns bigint[] language plpgsql as $$
begin
    return array[(pg_control_system()).system_identifier, ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint];
exception when others then
    return null;
end $$;

-- Returns this server's row. A setting keeps it for the life of the server process, which no failover spares,
-- whatever pooler is in between. A rollback undoes the setting together with the row.
create or replace function simba_floors() returns bigint[] language plpgsql as $$
declare
    setting text := 'simba.floors_' || 'simba_meta'::regclass::oid;
    floors bigint[] := nullif(current_setting(setting, true), '');
    server bigint[];
    number int;
    step bigint;
    is_locked boolean := false;
begin
    if floors is not null then
        return floors;
    end if;

    server := simba_server();
    loop
        select substr(key, 7)::int, value::bigint[] into number, floors from simba_meta where key like 'floor%' order by 1 desc limit 1;
        floors := coalesce(floors, '{0, 0, 0, 0, 0}');
        exit when server is null or floors[4:5] = server;

        if is_locked then
            -- A timeline in between may have had floors that never arrived.
            step := 1000000 * greatest(case when floors[4] = server[1] then server[2] - floors[5] end, 1);
            insert into simba_meta (key, value)
            select 'floor_' || coalesce(number, 0) + 1, array[
                greatest(floors[1], max(token) filter (where token < 1073741824)) + step,
                greatest(floors[2], max(token) filter (where token <= 4611686018427387905)) + step,
                floors[3] + step
            ] || server
            from simba_lease;
        else
            -- Of many nodes, only the first reads all leases.
            perform pg_advisory_xact_lock(7821402657123);
            is_locked := true;
        end if;
    end loop;

    perform set_config(setting, floors::text, false);
    return floors;
end $$;

-- The token that follows the last one of a name, which is 0 for a new name. PostgreSQL inlines it.
create or replace function simba_next_token(p_last bigint) returns bigint language sql volatile as $$
    select greatest(p_last + 1, (simba_floors())[case when p_last < 1073741824 then 1 else 2 end])
$$;

-- Advances the sequence of keyed tokens if it went back, or fails. Logical replication leaves it at its
-- start. `sequence.rs` explains the values that show this. A setting saves their reading while the sequence
-- rises.
create or replace function simba_check_sequence() returns bigint language plpgsql as $$
declare
    setting text := 'simba.drawn_' || 'simba_keyed_token'::regclass::oid;
    drawn bigint := coalesce(pg_sequence_last_value('simba_keyed_token'), 0);
    reached bigint;
begin
    if drawn > nullif(current_setting(setting, true), '')::bigint is not true then
        -- One statement, so that the sequence is read after the snapshot.
        select d.value, coalesce(
            (select max(m.value::bigint) from simba_meta m where m.key like 'keyed_tokens%'),
            case when d.value = 0 then
                (select max(token) from simba_lease where strpos(name, '~') > 0 and (token = 1 or strpos(name, '=') > 0))
            end
        ) into drawn, reached
        from (select coalesce(pg_sequence_last_value('simba_keyed_token'), 0) as value offset 0) d;
    end if;

    if drawn < reached then
        if not has_sequence_privilege('simba_keyed_token', 'update') then
            raise exception 'the sequence simba_keyed_token went back from at least % to %, so keyed tokens would repeat',
                reached, drawn using errcode = 'SB004';
        end if;
        perform pg_advisory_xact_lock(7821402657123);
        perform setval('simba_keyed_token', 2 * reached + 10000000)
        where coalesce(pg_sequence_last_value('simba_keyed_token'), 0) < reached;
    end if;
    return set_config(setting, drawn::text, false);
end $$;
