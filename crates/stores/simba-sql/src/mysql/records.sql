
-- Small records beside the leases, such as a schedule's history and pause. A named lock orders a write and a
-- guarded claim, since a missing row cannot be locked.
create table if not exists simba_record (
    kind    varchar(16) character set ascii collate ascii_bin not null,
    name    varchar(257) character set ascii collate ascii_bin not null,
    version bigint not null,
    content blob not null,                          -- the writer's token or 0, a space, and the text, in UTF-8
    primary key (kind, name)
) engine = InnoDB;

delimiter $$

-- If a record has this version, writes p_content and returns 1, or without a content claims as simba_claim
-- does. Otherwise returns 3.
drop procedure if exists simba_if_record $$
create procedure simba_if_record(
    p_kind varchar(16) character set ascii collate ascii_bin, p_name varchar(257) character set ascii collate ascii_bin,
    p_version bigint, p_content blob, p_session binary(16), p_token bigint, p_planned_ms bigint, p_again boolean
) sql security invoker
begin
    declare v_lock varchar(64) default concat('simba_record ', p_kind, ' ', crc32(database()), ' ', crc32(p_name));
    declare v_version bigint default 0;
    declare continue handler for not found begin end;
    declare exit handler for sqlexception begin rollback; do release_lock(v_lock); resignal; end;
    if not get_lock(v_lock, @@innodb_lock_wait_timeout) <=> 1 then
        signal sqlstate 'HY000' set mysql_errno = 1205, message_text = 'another call has locked the record for too long';
    end if;
    select version into v_version from simba_record where kind = p_kind and name = p_name;
    if v_version <> p_version then
        select 3;
    elseif p_content is null then
        call simba_claim(p_session, p_name, p_token, p_planned_ms, p_again);
    else
        -- MariaDB's binary log has each statement with the values of its parameters, but not with those
        -- of user variables.
        set @simba_content = p_content;
        start transaction;
        insert into simba_record (kind, name, version, content) values (p_kind, p_name, p_version + 1, @simba_content)
        on duplicate key update version = p_version + 1, content = @simba_content;
        commit;
        set @simba_content = null;
        select 1;
    end if;
    do release_lock(v_lock);
end $$

delimiter ;
