-- Simba's tables and procedures, version 3. They may be in any database, together with other tables.
--
-- This script can be repeated, but dropping a procedure deletes its grants: apply `simba schema grants` again
-- afterwards. `simba schema apply` keeps them.
--
-- The library calls one procedure for each call, and each procedure is one transaction. It works in this
-- order:
--
-- 1. It locks the row of the caller's session, and reads the clock after that, with sysdate(). A statement
--    that has waited for a lock still has the now() at which it began. With that time it would renew a
--    session whose leases others have taken meanwhile.
-- 2. It deletes a session that has expired, in the transaction that gives away the session's leases. A lease
--    is free if its session has no row, so an expired session never revives.
-- 3. It first reads other sessions without a lock. If one seems expired, it locks the row, unless another
--    transaction has locked it, and checks the clock again.
--
-- No transaction waits for another session or for a lease: a locked lease counts as held. Transactions wait
-- only for the caller's own session, and for a name that another transaction is creating. The procedures run
-- with the rights of the calling user, and need read committed transactions, which the library sets for its
-- connections.

create table if not exists simba_meta (
    name  varchar(32) character set ascii collate ascii_bin primary key,
    value varchar(32) character set ascii collate ascii_bin not null
) engine = InnoDB;

-- One row for each session. A renewal changes only this row, and no index.
create table if not exists simba_session (
    id         binary(16) primary key,
    expires_us bigint not null,                     -- the server's clock, microseconds since 1970
    renewed_us bigint not null,
    lease_us   bigint not null,
    version    bigint not null default 0,           -- how often the session's set of leases has changed
    node       varchar(128) character set ascii collate ascii_bin not null,
    host       varchar(128) character set ascii collate ascii_bin not null,
    pid        bigint not null,
    client     varchar(255) character set utf8mb4 not null
) engine = InnoDB;

-- One row for each name. Only rows of keyed locks are deleted, so no token repeats. Names are compared byte
-- for byte.
create table if not exists simba_lease (
    name        varchar(257) character set ascii collate ascii_bin primary key,
    token       bigint not null,
    session     binary(16),
    acquired_us bigint not null,
    key simba_lease_session (session)
) engine = InnoDB;

-- One row for each schedule: the last claimed instant, and the token of the term that claimed it.
create table if not exists simba_fire (
    name       varchar(257) character set ascii collate ascii_bin primary key,
    planned_ms bigint not null,                     -- milliseconds since 1970, UTC
    token      bigint not null,
    finished   boolean not null
) engine = InnoDB;

delimiter $$

-- Locks the caller's session, and returns it if it is alive. A null version: it is over.
drop procedure if exists simba_live $$
create procedure simba_live(
    p_session binary(16), out p_version bigint, out p_lease_us bigint, out p_expires_us bigint
) sql security invoker
begin
    declare continue handler for not found begin end;
    set p_version = null, p_lease_us = null, p_expires_us = null;
    select version, lease_us, expires_us into p_version, p_lease_us, p_expires_us
    from simba_session where id = p_session for update;
    if p_expires_us <= cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then
        delete from simba_session where id = p_session;
        set p_version = null;
    end if;
end $$

-- Deletes some expired sessions of dead owners.
drop procedure if exists simba_reap $$
create procedure simba_reap(p_now bigint) sql security invoker
begin
    declare v_id, v_locked binary(16);
    declare v_done boolean default false;
    declare late cursor for select id from simba_session where expires_us <= p_now limit 16;
    declare continue handler for not found set v_done = true;
    open late;
    fetch late into v_id;
    while not v_done do
        set v_locked = null;
        select id into v_locked from simba_session where id = v_id and expires_us <= p_now for update skip locked;
        delete from simba_session where id = v_locked;
        set v_done = false;
        fetch late into v_id;
    end while;
    close late;
end $$

drop procedure if exists simba_open $$
create procedure simba_open(
    p_session binary(16), p_lease_us bigint, p_node varchar(128) character set ascii,
    p_host varchar(128) character set ascii, p_pid bigint, p_client varchar(255) character set utf8mb4
) sql security invoker
begin
    declare v_now bigint;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
    call simba_reap(v_now);
    insert into simba_session (id, expires_us, renewed_us, lease_us, node, host, pid, client)
    values (p_session, v_now + p_lease_us, v_now, p_lease_us, p_node, p_host, p_pid, p_client);
    commit;
end $$

-- Returns the version and the lease time, then the leases unless the caller knows the version. A null
-- version: the session is over.
drop procedure if exists simba_keep_alive $$
create procedure simba_keep_alive(p_session binary(16), p_known bigint) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_now bigint;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is not null then
        set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
        update simba_session set expires_us = v_now + v_lease_us, renewed_us = v_now where id = p_session;
    end if;
    select v_version, v_lease_us;
    if v_version is not null and not (v_version <=> p_known) then
        select name, token from simba_lease where session = p_session;
    end if;
    commit;
end $$

-- Takes one lease that seemed free, if it still is, and adds one to p_won. Without a name it only reads the
-- token floors, which each acquire does before its transaction. A procedure of its own would need a grant
-- that existing users lack.
--
-- A replica that is promoted may lack the last grants, and would issue their tokens again. So the first
-- acquire on another server records floors that are a million above the highest tokens that have arrived. No
-- row of a lease changes until its next grant, so owners keep their tokens, and a name without a row starts
-- at the floor. The servers of Galera and of Group Replication lose no grants, and share their floors.
--
-- Tokens below 2^30 have a floor of their own, so that one name with huge tokens pushes no other out of a
-- 32-bit column. Those above 2^62 are left out, because every huge name would run out of tokens.
--
-- The user of a node may only insert into `simba_meta`. So each server has a row `floor_N` with its ID and
-- the low floor, and a row `high_floor_N`. The last ones count. A connection keeps them for only a second,
-- because it can outlive its server's time as the primary.
drop procedure if exists simba_take $$
create procedure simba_take(
    p_session binary(16), p_name varchar(257) character set ascii collate ascii_bin, inout p_won bigint
) sql security invoker
begin
    declare v_token, v_expires_us, v_now bigint;
    declare v_holder binary(16);
    declare v_free boolean default false;
    declare v_number, v_server, v_low, v_high bigint;
    declare continue handler for not found begin end;
    if p_name is null or @simba_low_floor is null then
        select substr(name, 7), substring_index(value, ' ', 1) into v_number, v_server
        from simba_meta where name like 'floor%' order by length(name) desc, name desc limit 1;

        set @simba_in_cluster = false;
        if v_server <> @@server_id then
            -- Each kind of server lacks one of the variables, and would refuse a procedure that names it.
            begin
                declare exit handler for sqlexception begin end;
                prepare simba_probe from 'set @simba_in_cluster = @@global.wsrep_on';
                execute simba_probe;
                deallocate prepare simba_probe;
            end;
            begin
                declare exit handler for sqlexception begin end;
                prepare simba_probe from 'set @simba_in_cluster = @simba_in_cluster or length(@@group_replication_group_name) > 0';
                execute simba_probe;
                deallocate prepare simba_probe;
            end;
        end if;

        read_floors: loop
            select coalesce((select substring_index(value, ' ', -1) from simba_meta where name = concat('floor_', v_number)), 1),
                coalesce((select value from simba_meta where name = concat('high_floor_', v_number)), 1)
            into v_low, v_high;
            -- Without any row, the installation of these procedures is still in progress.
            if v_number is null or v_server = @@server_id or @simba_in_cluster then
                leave read_floors;
            end if;

            select greatest(v_low, coalesce(max(if(token < 1073741824, token, 0)), 0)) + 1000000,
                greatest(v_high, coalesce(max(if(token <= 4611686018427387905, token, 0)), 0)) + 1000000
            into v_low, v_high from simba_lease;
            -- Of many nodes the first one counts, and the others read its rows.
            set v_number = v_number + 1, v_server = @@server_id;
            insert ignore into simba_meta (name, value)
            values (concat('floor_', v_number), concat(v_server, ' ', v_low)), (concat('high_floor_', v_number), v_high);
        end loop;
        set @simba_low_floor = v_low, @simba_high_floor = v_high, @simba_floors_read = concat(unix_timestamp(), database());
    end if;

    set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
    select token, session into v_token, v_holder from simba_lease where name = p_name for update skip locked;
    if v_token < 9223372036854775807 and not (v_holder <=> p_session) then
        select expires_us into v_expires_us from simba_session where id = v_holder;
        if v_expires_us is null then
            set v_free = true;
        elseif v_expires_us <= v_now then
            set v_expires_us = null;
            select expires_us into v_expires_us from simba_session where id = v_holder for update skip locked;
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            if v_expires_us <= v_now then
                delete from simba_session where id = v_holder;
                set v_free = true;
            end if;
        end if;
        if v_free then
            update simba_lease set token = greatest(token + 1, if(token < 1073741824, @simba_low_floor, @simba_high_floor)),
                session = p_session, acquired_us = v_now where name = p_name;
            set p_won = p_won + 1;
        end if;
    end if;
end $$

-- Returns the versions before and after, then for each name, in the order of the arguments, its token,
-- whether the caller owns it, and its holder. A null version and no second result: the session is over.
drop procedure if exists simba_acquire $$
create procedure simba_acquire(p_session binary(16), p_names longtext character set utf8mb4) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_now, v_won bigint default 0;
    declare v_holder, v_late binary(16);
    declare v_name varchar(257) character set ascii collate ascii_bin;
    declare v_done boolean default false;
    declare free cursor for
        select l.name
        from (
            select distinct convert(t.name using ascii) collate ascii_bin as name
            from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t
        ) g
        join simba_lease l on l.name = g.name
        left join simba_session s on s.id = l.session
        where not (l.session <=> p_session) and (s.id is null or s.expires_us <= v_now)
        order by l.name;
    declare continue handler for not found set v_done = true;
    declare exit handler for sqlexception begin rollback; resignal; end;
    if not (@simba_floors_read <=> concat(unix_timestamp(), database())) then
        call simba_take(null, null, v_won);
    end if;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is not null and json_length(p_names) > 1 then
        -- Usually all of them were released. Then two statements lock and take them, however many there are.
        select count(*) into v_won
        from (
            select distinct convert(t.name using ascii) collate ascii_bin as name
            from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t order by name limit 100000
        ) g straight_join simba_lease l on l.name = g.name
        where l.session is null and l.token < 9223372036854775807 for update skip locked;
        if v_won = json_length(p_names) then
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            update (
                select convert(t.name using ascii) collate ascii_bin as name
                from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t
            ) g straight_join simba_lease l on l.name = g.name
            set l.token = greatest(l.token + 1, if(l.token < 1073741824, @simba_low_floor, @simba_high_floor)),
                l.session = p_session, l.acquired_us = v_now;
        else
            -- What follows locks them in their order again. MariaDB also sees a deadlock where a transaction
            -- would skip the lock.
            set v_won = 0;
            rollback;
            start transaction;
            call simba_live(p_session, v_version, v_lease_us, v_expires_us);
        end if;
    end if;
    if v_version is null then
        select v_version, v_version;
    else
        if v_won = 0 then
            -- Creates new names in their order, so that two callers with the same ones cannot block each
            -- other.
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            insert ignore into simba_lease (name, token, session, acquired_us)
            select distinct g.name, @simba_low_floor, p_session, v_now
            from (
                select convert(t.name using ascii) collate ascii_bin as name
                from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t
            ) g
            left join simba_lease l on l.name = g.name
            where l.name is null order by g.name;
            set v_won = row_count();

            set v_done = false;
            open free;
            fetch free into v_name;
            while not v_done do
                call simba_take(p_session, v_name, v_won);
                set v_done = false;
                fetch free into v_name;
            end while;
            close free;

            -- If a holder has more left than its lease time, the clock has stepped back. It then gets one
            -- lease time from now. Otherwise a dead owner would keep its leases for the length of the step.
            -- Later calls correct other holders.
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            select s.id into v_holder
            from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t
            join simba_lease l on l.name = convert(t.name using ascii) collate ascii_bin
            join simba_session s on s.id = l.session
            where s.id <> p_session and s.expires_us > v_now + s.lease_us limit 1;
            if v_holder is not null then
                set v_late = null;
                select id into v_late from simba_session
                where id = v_holder and expires_us > v_now + lease_us for update skip locked;
                update simba_session set expires_us = v_now + lease_us where id = v_late;
            end if;

            -- No more waits follow. A session that has expired meanwhile gets nothing.
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            if v_expires_us <= v_now then
                signal sqlstate '45001' set message_text = 'the session ran out while this call waited';
            end if;
        end if;
        if v_won > 0 then
            update simba_session set version = v_version + v_won where id = p_session;
        end if;
        select v_version, v_version + v_won;
        select l.token, l.session <=> p_session, s.node, s.host, s.pid, s.client,
            greatest(0, least(s.lease_us, s.expires_us - v_now))
        from (
            select t.place, convert(t.name using ascii) collate ascii_bin as name
            from json_table(p_names, '$[*]' columns (place for ordinality, name varchar(257) path '$')) t
        ) g
        join simba_lease l on l.name = g.name
        left join simba_session s on s.id = l.session
        order by g.place;
    end if;
    commit;
end $$

-- Returns the versions before and after, and how many leases it could not release because another transaction
-- has locked them. Waiting for that transaction would delay the session's renewal. A null version: the
-- session is over.
drop procedure if exists simba_release $$
create procedure simba_release(p_session binary(16), p_grants longtext character set utf8mb4) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_freed, v_busy, v_naps bigint default 0;
    declare v_name varchar(257) character set ascii collate ascii_bin;
    declare v_present binary(16);
    declare v_seen, v_done boolean default false;
    declare mine cursor for
        select l.name
        from (
            select convert(t.name using ascii) collate ascii_bin as name, t.token
            from json_table(p_grants, '$[*]' columns (name varchar(257) path '$[0]', token bigint path '$[1]')) t
        ) g
        join simba_lease l on l.name = g.name
        where l.token = g.token and l.session = p_session
        order by l.name;
    declare continue handler for not found set v_done = true;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is not null and json_length(p_grants) > 1 then
        -- Usually the session owns all of them: see `simba_acquire`.
        select count(*) into v_freed
        from (
            select distinct convert(t.name using ascii) collate ascii_bin as name, t.token
            from json_table(p_grants, '$[*]' columns (name varchar(257) path '$[0]', token bigint path '$[1]')) t
            order by name limit 100000
        ) g straight_join simba_lease l on l.name = g.name
        where l.token = g.token and l.session = p_session for update skip locked;
        if v_freed = json_length(p_grants) then
            update (
                select convert(t.name using ascii) collate ascii_bin as name
                from json_table(p_grants, '$[*]' columns (name varchar(257) path '$[0]')) t
            ) g straight_join simba_lease l on l.name = g.name
            set l.session = null;
        else
            set v_freed = 0;
            rollback;
            start transaction;
            call simba_live(p_session, v_version, v_lease_us, v_expires_us);
        end if;
    end if;
    if v_version is not null and v_freed = 0 then
        open mine;
        set v_done = false;
        fetch mine into v_name;
        while not v_done do
            set v_present = null, v_seen = false;
            select session, true into v_present, v_seen from simba_lease where name = v_name for update skip locked;
            -- Another client that tries to acquire it locks its row for a moment, too.
            while not v_seen and v_naps < 20 do
                do sleep(0.005);
                set v_naps = v_naps + 1;
                select session, true into v_present, v_seen from simba_lease where name = v_name for update skip locked;
            end while;
            if not v_seen then
                set v_busy = v_busy + 1;
            elseif v_present = p_session then
                update simba_lease set session = null where name = v_name;
                set v_freed = v_freed + 1;
            end if;
            set v_done = false;
            fetch mine into v_name;
        end while;
        close mine;
    end if;
    if v_freed > 0 then
        update simba_session set version = v_version + v_freed where id = p_session;
    end if;
    select v_version, v_version + v_freed, v_busy;
    commit;
end $$

-- A fast path of `simba_acquire` for one released lease, the most frequent case. Returns the versions and the
-- token. If another living session has the lease, it returns what `simba_acquire` does, for candidates that
-- ask again and again. All other cases go there.
drop procedure if exists simba_acquire_one $$
create procedure simba_acquire_one(
    p_session binary(16), p_name varchar(257) character set ascii collate ascii_bin
) sql security invoker
begin
    declare v_version, v_expires_us, v_now, v_token, v_held, v_pid, v_left_us bigint;
    declare v_node, v_host varchar(128) character set ascii collate ascii_bin;
    declare v_client varchar(255) character set utf8mb4;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; resignal; end;
    if not (@simba_floors_read <=> concat(unix_timestamp(), database())) then
        call simba_take(null, null, v_held);
    end if;
    start transaction;
    select version, expires_us into v_version, v_expires_us from simba_session where id = p_session for update;
    set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
    if v_expires_us > v_now then
        select greatest(token + 1, if(token < 1073741824, @simba_low_floor, @simba_high_floor)) into v_token from simba_lease
        where name = p_name and session is null and token < 9223372036854775807 for update skip locked;
    end if;
    if v_token is null and v_expires_us > v_now then
        select l.token, s.node, s.host, s.pid, s.client, s.expires_us - v_now
        into v_held, v_node, v_host, v_pid, v_client, v_left_us
        from simba_lease l join simba_session s on s.id = l.session
        where l.name = p_name and s.id <> p_session and s.expires_us between v_now + 1 and v_now + s.lease_us;
    end if;
    if v_held is not null then
        select v_version, v_version;
        select v_held, false, v_node, v_host, v_pid, v_client, v_left_us;
        commit;
    elseif v_token is null then
        call simba_acquire(p_session, json_array(p_name));
    else
        update simba_lease set token = v_token, session = p_session, acquired_us = v_now where name = p_name;
        update simba_session set version = v_version + 1 where id = p_session;
        select v_version, v_version + 1, v_token;
        commit;
    end if;
end $$

-- A fast path of `simba_release` for one lease of the caller. All other cases go to `simba_release`.
drop procedure if exists simba_release_one $$
create procedure simba_release_one(
    p_session binary(16), p_name varchar(257) character set ascii collate ascii_bin, p_token bigint
) sql security invoker
begin
    declare v_version, v_expires_us, v_token bigint;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    select version, expires_us into v_version, v_expires_us from simba_session where id = p_session for update;
    if v_expires_us > cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then
        select token into v_token from simba_lease
        where name = p_name and session = p_session and token = p_token for update skip locked;
    end if;
    if v_token is null then
        call simba_release(p_session, json_array(json_array(p_name, p_token)));
    else
        update simba_lease set session = null where name = p_name;
        update simba_session set version = v_version + 1 where id = p_session;
        select v_version, v_version + 1, 0;
        commit;
    end if;
end $$

-- Claims an instant of a schedule. Returns 1 if it is granted, 2 and the claim that prevents it, or 0 if the
-- session does not own the lease with that token. No other client can take the lease meanwhile, because the
-- session is locked.
drop procedure if exists simba_claim $$
create procedure simba_claim(
    p_session binary(16), p_name varchar(257) character set ascii collate ascii_bin, p_token bigint,
    p_planned_ms bigint, p_again boolean
) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_owned, v_planned_ms, v_token bigint;
    declare v_finished boolean;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is not null then
        select token into v_owned from simba_lease where name = p_name and session = p_session and token = p_token;
    end if;
    if v_owned is null then
        select 0, null, null, null;
    else
        select planned_ms, token, finished into v_planned_ms, v_token, v_finished
        from simba_fire where name = p_name for update;
        if v_expires_us <= cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then
            signal sqlstate '45001' set message_text = 'the session ran out while this call waited';
        end if;
        if v_planned_ms is null then
            insert into simba_fire (name, planned_ms, token, finished) values (p_name, p_planned_ms, p_token, false);
            select 1, null, null, null;
        elseif p_token >= v_token and (
            p_planned_ms > v_planned_ms
            or p_planned_ms = v_planned_ms and not v_finished and (p_token = v_token or p_again)
        ) then
            update simba_fire set planned_ms = p_planned_ms, token = p_token, finished = false where name = p_name;
            select 1, null, null, null;
        else
            select 2, v_planned_ms, v_token, v_finished;
        end if;
    end if;
    commit;
end $$

-- Records that a run has finished. Returns whether this token has claimed that instant last.
drop procedure if exists simba_finish $$
create procedure simba_finish(
    p_name varchar(257) character set ascii collate ascii_bin, p_token bigint, p_planned_ms bigint
) sql security invoker
begin
    declare v_token bigint;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    select token into v_token from simba_fire
    where name = p_name and planned_ms = p_planned_ms and token = p_token for update;
    update simba_fire set finished = true where name = p_name and v_token is not null;
    select v_token is not null;
    commit;
end $$

-- Ends a session, and returns whether it was alive.
drop procedure if exists simba_close $$
create procedure simba_close(p_session binary(16)) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us bigint;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    delete from simba_session where id = p_session;
    select v_version is not null;
    commit;
end $$

-- Returns the new token of the lease, and whether the lease was freed. A null token: it is free already.
drop procedure if exists simba_force_release $$
create procedure simba_force_release(
    p_name varchar(257) character set ascii collate ascii_bin, p_token bigint
) sql security invoker
begin
    declare v_token bigint;
    declare v_naps int default 0;
    declare v_expires_us bigint;
    declare v_holder, v_present binary(16);
    declare v_freed, v_there boolean default false;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    find: loop
        set v_holder = null, v_present = null, v_token = null, v_there = false, v_expires_us = null;
        select session, true into v_holder, v_there from simba_lease where name = p_name;
        -- Locks the session first, as all procedures do.
        select expires_us into v_expires_us from simba_session where id = v_holder for update;
        -- A long wait here would delay the session's renewal.
        select token, session into v_token, v_present from simba_lease where name = p_name for update skip locked;
        if v_token is null and v_there and v_naps < 20 then
            do sleep(0.005);
            set v_naps = v_naps + 1;
            iterate find;
        end if;
        if v_token is null and v_there then
            signal sqlstate '45002' set message_text = 'a transaction works under the lease';
        end if;
        if v_present <=> v_holder then
            leave find;
        end if;
    end loop;
    -- An expired session holds nothing, although the row still names it.
    if v_expires_us is null or v_expires_us <= cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then
        set v_token = null;
    elseif v_token = p_token then
        -- The last token cannot rise, and nobody can acquire the lease again.
        set v_token = least(v_token, 9223372036854775806) + 1, v_freed = true;
        update simba_lease set session = null, token = v_token where name = p_name;
        update simba_session set version = version + 1 where id = v_holder;
    end if;
    select v_token, v_freed;
    commit;
end $$

-- Returns a page of leases: names of a namespace (by its prefix) that begin with a text, after a name.
drop procedure if exists simba_inspect $$
create procedure simba_inspect(
    p_space varchar(129) character set ascii collate ascii_bin, p_wanted text character set utf8mb4,
    p_after varchar(257) character set ascii collate ascii_bin, p_limit int
) sql security invoker
begin
    declare v_now bigint default cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
    select l.name, l.token, lower(hex(s.id)), v_now - l.acquired_us, v_now - s.renewed_us,
        least(s.expires_us - v_now, s.lease_us), s.node, s.host, s.pid, s.client
    from simba_lease l left join simba_session s on s.id = l.session and s.expires_us > v_now
    where l.name > p_after and l.name >= p_space
        and left(l.name, char_length(p_wanted)) = p_wanted collate utf8mb4_bin
        and locate('/', l.name, char_length(p_space) + 1) = 0
    order by l.name limit p_limit;
end $$

delimiter ;
