-- A SQLite store that the command of commit 7b17a35 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
-- boot-time clock in nanoseconds.

pragma journal_mode = wal;

-- Simba's tables, version 2. The file may have other tables, too.

create table simba_meta (
    key   text primary key not null,
    value text not null
) without rowid;

-- One row for each session. The first transaction that finds the session expired deletes it.
create table simba_session (
    id         text primary key not null,           -- 32 hexadecimal digits
    clock      text not null,                       -- the boot of the times below; see `StoreClock`
    expires_ns integer not null,                    -- boot-time clock of the host
    renewed_ns integer not null,
    lease_ns   integer not null,
    version    integer not null default 0,          -- how often the session's set of leases has changed
    node       text not null,
    pid        integer not null,
    client     text not null,
    host       text not null
) without rowid;

-- One row for each name. Rows are never deleted, so no token repeats. A lease is free if its session is null or not in
-- simba_session.
create table simba_lease (
    name        text primary key not null,          -- compared byte for byte; "namespace/name" in a namespace
    token       integer not null check (token > 0),
    session     text,
    acquired_ns integer not null
) without rowid;

create index simba_lease_session on simba_lease (session) where session is not null;

-- One row for each schedule: the last claimed instant, and the token of the term that claimed it.
create table simba_fire (
    name       text primary key not null,           -- like the name of its lease
    planned_ms integer not null,                    -- milliseconds since 1970, UTC
    token      integer not null check (token > 0),
    finished   integer not null
) without rowid;

-- The last releases, for waiting processes. An empty name stands for many releases.
create table simba_freed (
    seq  integer primary key not null,
    name text not null
);

-- The version of a session rises with each lease that it gains or loses, also if a person changes the row.
create trigger simba_lease_insert after insert on simba_lease when new.session is not null begin
    update simba_session set version = version + 1 where id = new.session;
end;

-- `insert or replace` deletes the old row without a delete trigger.
create trigger simba_lease_replace before insert on simba_lease
when exists (select 1 from simba_lease where name = new.name and session is not null) begin
    update simba_session set version = version + 1
    where id = (select session from simba_lease where name = new.name);
end;

create trigger simba_lease_update after update of name, session, token on simba_lease
when new.session is not old.session or new.token is not old.token or new.name is not old.name begin
    update simba_session set version = version + 1 where id = old.session;
    update simba_session set version = version + 1 where id = new.session;
    insert into simba_freed (name) select old.name where new.session is null and old.session is not null;
end;

create trigger simba_lease_delete after delete on simba_lease when old.session is not null begin
    update simba_session set version = version + 1 where id = old.session;
    insert into simba_freed (name) values (old.name);
end;

insert into simba_meta (key, value) values ('schema', '2');

-- Queues of waiting sessions. They are an addition: programs that do not know them share the tables.
create table if not exists simba_queue (
    name    text not null,                          -- like the name of its lease
    place   integer not null,                       -- the order of the queue
    session text not null,
    kept_ns integer,                                -- until when the lease is kept for the session. Null: it has not been called
    primary key (name, place)
) without rowid;

insert into simba_meta values ('store', '234717a186062bfafecb804aa5790ac4');
insert into simba_lease values ('billing.m:', 1, null, 1243578557778);
insert into simba_lease values ('free', 9007199254740993, null, 1242869563434);
insert into simba_lease values ('held', 9007199254740995, 'acd11c54ef61339e5f06bd91fa122a25', {now});
insert into simba_lease values ('nightly', 1, null, 1243817566740);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1243853795164);
insert into simba_lease values ('report', 1, null, 1252976437282);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1253002313970);
insert into simba_lease values ('report.t:', 3, null, 1258156733370);
insert into simba_lease values ('simba.node:1', 1, null, 1243862822199);
insert into simba_lease values ('simba.node:3', 1, 'acd11c54ef61339e5f06bd91fa122a25', {now});
insert into simba_lease values ('simba.node:4', 1, null, 1252992374958);
insert into simba_lease values ('simba.node:5', 1, 'bbcd739b5a57fd9ec68b534ef6665084', {now});
insert into simba_lease values ('staging/free', 1, null, 1243182798356);
insert into simba_session values ('acd11c54ef61339e5f06bd91fa122a25', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 31202, '0.1.0', 'vm');
insert into simba_session values ('bbcd739b5a57fd9ec68b534ef6665084', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 31279, '0.1.0', 'vm');
insert into simba_queue values ('held', 1, 'bbcd739b5a57fd9ec68b534ef6665084', null);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('nightly', 1798256650004, 1, 0);
insert into simba_fire values ('nightly.p:every_10s', 58925273613143, 1, 0);
insert into simba_fire values ('report', 1798256655401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58925273908055, 1, 0);
insert into simba_fire values ('report.t:', 3682829621252, 3, 0);
insert into simba_freed values (1, 'free');
insert into simba_freed values (2, 'staging/free');
insert into simba_freed values (3, 'billing.m:');
insert into simba_freed values (4, 'nightly.p:every_10s');
insert into simba_freed values (5, 'nightly');
insert into simba_freed values (6, 'simba.node:1');
insert into simba_freed values (7, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin');
insert into simba_freed values (8, 'report.t:');
insert into simba_freed values (9, 'report.t:');
insert into simba_freed values (10, 'report.t:');
insert into simba_freed values (11, 'report');
insert into simba_freed values (12, 'simba.node:4');
