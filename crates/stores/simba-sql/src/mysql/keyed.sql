
-- Keyed locks.
--
-- A held key has a row `~FAMILY=KEY` in `simba_lease`, and a free one has none. The row `~FAMILY` counts the
-- tokens. An acquire locks it before it looks at the key for the last time, and until it commits. So no other
-- term of the key comes between the draw and the grant, and no two transactions insert the same key. That is
-- the only other row for which an acquire waits, in the order of the names.

delimiter $$

-- Returns what `simba_acquire` does. A key that was released meanwhile has no token.
drop procedure if exists simba_keyed_acquire $$
create procedure simba_keyed_acquire(p_session binary(16), p_names longtext character set utf8mb4) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_now, v_token, v_rows, v_before, v_won bigint default 0;
    declare v_late binary(16);
    declare v_name, v_family varchar(257) character set ascii collate ascii_bin;
    declare v_is_free, v_done boolean default false;
    -- The keys that seem free, and those whose owner has more time left than its lease duration: the clock
    -- has stepped back.
    declare wanted cursor for
        select g.name, s.id, s.id is null or s.expires_us <= v_now
        from (
            select distinct convert(t.name using ascii) collate ascii_bin as name
            from json_table(p_names, '$[*]' columns (name varchar(257) path '$')) t
        ) g
        left join simba_lease l on l.name = g.name
        left join simba_session s on s.id = l.session
        where s.id is null or s.id <> p_session and s.expires_us not between v_now + 1 and v_now + s.lease_us
        order by g.name;
    declare continue handler for not found set v_done = true;
    declare exit handler for sqlexception begin rollback; resignal; end;
    -- A user who could not release the keys must not get them.
    delete from simba_lease where false;
    if not (@simba_floors_read <=> concat(unix_timestamp(), database())) then
        call simba_take(null, null, v_won);
    end if;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is null then
        select v_version, v_version;
    else
        set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed), v_done = false;
        open wanted;
        fetch wanted into v_name, v_late, v_is_free;
        while not v_done do
            set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
            if v_is_free then
                set v_family = substring_index(v_name, '=', 1), v_before = v_won;
                insert into simba_lease (name, token, acquired_us) values (v_family, @simba_low_floor, 0)
                on duplicate key update token = greatest(token + 1, if(token < 1073741824, @simba_low_floor, @simba_high_floor));
                select token into v_token from simba_lease where name = v_family;
                select count(*) into v_rows from simba_lease where name = v_name;
                if v_rows = 0 then
                    insert into simba_lease (name, token, session, acquired_us) values (v_name, v_token, p_session, v_now);
                    set v_won = v_won + 1;
                else
                    call simba_take(p_session, v_name, v_won);
                    if v_won > v_before then
                        update simba_lease set token = v_token where name = v_name;
                    end if;
                end if;
            else
                select count(*) into v_rows from simba_session where id = v_late for update skip locked;
                if v_rows > 0 then
                    set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
                    update simba_session set expires_us = least(expires_us, v_now + lease_us) where id = v_late;
                end if;
            end if;
            set v_done = false;
            fetch wanted into v_name, v_late, v_is_free;
        end while;
        close wanted;
        set v_now = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);
        if v_expires_us <= v_now then
            signal sqlstate '45001' set message_text = 'the session ran out while this call waited';
        end if;
        update simba_session set version = v_version + v_won where id = p_session;
        select v_version, v_version + v_won;
        select l.token, l.session <=> p_session, s.node, s.host, s.pid, s.client, greatest(0, least(s.lease_us, s.expires_us - v_now))
        from json_table(p_names, '$[*]' columns (place for ordinality, name varchar(257) path '$')) t
        left join simba_lease l on l.name = convert(t.name using ascii) collate ascii_bin
        left join simba_session s on s.id = l.session
        order by t.place;
    end if;
    commit;
end $$

-- Like `simba_release`, for a batch that has keyed locks.
drop procedure if exists simba_keyed_release $$
create procedure simba_keyed_release(p_session binary(16), p_grants longtext character set utf8mb4) sql security invoker
begin
    declare v_version, v_lease_us, v_expires_us, v_freed, v_busy, v_naps, v_rows bigint default 0;
    declare v_name varchar(257) character set ascii collate ascii_bin;
    declare v_done boolean default false;
    declare mine cursor for
        select distinct l.name
        from json_table(p_grants, '$[*]' columns (name varchar(257) path '$[0]', token bigint path '$[1]')) t
        straight_join simba_lease l on l.name = convert(t.name using ascii) collate ascii_bin
        where l.token = t.token and l.session = p_session;
    declare continue handler for not found set v_done = true;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_live(p_session, v_version, v_lease_us, v_expires_us);
    if v_version is not null then
        set v_done = false;
        open mine;
        fetch mine into v_name;
        while not v_done do
            select count(*) into v_rows from simba_lease where name = v_name for update skip locked;
            while v_rows = 0 and v_naps < 20 do
                do sleep(0.005);
                set v_naps = v_naps + 1;
                select count(*) into v_rows from simba_lease where name = v_name for update skip locked;
            end while;
            if v_rows > 0 and locate('=', v_name) > 0 then
                delete from simba_lease where name = v_name;
            elseif v_rows > 0 then
                update simba_lease set session = null where name = v_name;
            end if;
            set v_freed = v_freed + v_rows, v_busy = v_busy + 1 - v_rows;
            fetch mine into v_name;
        end while;
        close mine;
        update simba_session set version = v_version + v_freed where id = p_session;
    end if;
    select v_version, v_version + v_freed, v_busy;
    commit;
end $$

-- Deletes the rows of sessions that are over. `p_prefix` is the namespace and `~`.
drop procedure if exists simba_keyed_sweep $$
create procedure simba_keyed_sweep(p_prefix varchar(130) character set ascii collate ascii_bin) sql security invoker
begin
    declare v_name varchar(257) character set ascii collate ascii_bin;
    declare v_behind varchar(131) character set ascii collate ascii_bin default concat(p_prefix, char(127 using ascii));
    declare v_found, v_holder binary(16);
    declare v_done boolean default false;
    declare free cursor for
        select l.name, l.session from simba_lease l left join simba_session s on s.id = l.session
        where l.name > p_prefix and l.name < v_behind and locate('=', l.name) > 0 and s.id is null limit 5000;
    declare continue handler for not found set v_done = true;
    declare exit handler for sqlexception begin rollback; resignal; end;
    start transaction;
    call simba_reap(cast(unix_timestamp(sysdate(6)) * 1000000 as signed));
    set v_done = false;
    open free;
    fetch free into v_name, v_found;
    while not v_done do
        select session into v_holder from simba_lease where name = v_name for update skip locked;
        if not v_done and v_holder <=> v_found then
            delete from simba_lease where name = v_name;
        end if;
        set v_done = false;
        fetch free into v_name, v_found;
    end while;
    close free;
    commit;
end $$

delimiter ;
