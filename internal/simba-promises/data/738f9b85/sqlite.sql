-- A SQLite store that the command of commit 738f9b85 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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

-- One row for each name. Only rows of keyed locks are deleted, so no token repeats. A lease is free if its session is null or not in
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

-- Small records beside the leases, such as a schedule's history. They are an addition: programs that do not know them share the tables.
create table if not exists simba_record (
    kind    text not null,
    name    text not null,                          -- like the name of its lease
    version integer not null,
    content text not null,                          -- the writer's token or 0, a space, and the text
    primary key (kind, name)
);

-- Queues of waiting sessions. They are an addition: programs that do not know them share the tables.
create table if not exists simba_queue (
    name    text not null,                          -- like the name of its lease
    place   integer not null,                       -- the order of the queue
    session text not null,
    kept_ns integer,                                -- until when the lease is kept for the session. Null: it has not been called
    primary key (name, place)
) without rowid;

insert into simba_meta values ('store', '0fd857aed54f884f01164712aaf87b1d');
insert into simba_lease values ('api.s:', 1, null, 1168868466521);
insert into simba_lease values ('api.s:0', 1, 'ed759717df753b32f6025d948ac7577d', {now});
insert into simba_lease values ('billing.m:', 1, null, 1138326903588);
insert into simba_lease values ('free', 9007199254740993, null, 1133665215882);
insert into simba_lease values ('held', 9007199254740995, '95e324e970cca2ac3784feb8cd701b9e', {now});
insert into simba_lease values ('nightly', 1, null, 1139514043283);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1139588363557);
insert into simba_lease values ('report', 1, null, 1149758646393);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1150049462074);
insert into simba_lease values ('report.t:', 3, null, 1157267069246);
insert into simba_lease values ('retired', 1, null, 1161006900013);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 1161240736382);
insert into simba_lease values ('simba.node:2', 2, '95e324e970cca2ac3784feb8cd701b9e', {now});
insert into simba_lease values ('simba.node:4', 3, '2676b7a31ab1d0874a15ba80b5aab13d', {now});
insert into simba_lease values ('staging/free', 1, null, 1136046765787);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '47d7ff1345cc8024cd80a95466233a6b', {now});
insert into simba_fire values ('api.s:', 1048578, 1, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('nightly', 1798356860004, 1, 0);
insert into simba_fire values ('nightly.p:every_10s', 58928557392727, 1, 0);
insert into simba_fire values ('report', 1798356870401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58928557720407, 1, 0);
insert into simba_fire values ('report.t:', 3683034861572, 3, 0);
insert into simba_fire values ('retired', 1798356875755, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58928558080855, 1, 0);
insert into simba_record values ('history', 'nightly', 3, '1 {"plan":{"pattern":"every 10s","since_ms":1798356854067,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798356860000,"started_ms":1798356860360,"duration_ms":1705,"node":"old-1","token":"1","manual":false,"attempt":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0}],"last_success_ms":null,"failing_since_ms":1798356860000,"failures":1,"retired":null}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798356864417,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798356870400,"started_ms":1798356870692,"duration_ms":1004,"node":"vm","token":"1","manual":true,"attempt":1,"outcome":"succeeded","missed":0}],"last_success_ms":1798356871696,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798356873646,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_queue values ('held', 1, '2676b7a31ab1d0874a15ba80b5aab13d', null);
insert into simba_freed values (1, 'free');
insert into simba_freed values (2, 'staging/free');
insert into simba_freed values (3, 'billing.m:');
insert into simba_freed values (4, 'nightly.p:every_10s');
insert into simba_freed values (5, 'nightly');
insert into simba_freed values (6, 'simba.node:4');
insert into simba_freed values (7, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin');
insert into simba_freed values (8, 'report.t:');
insert into simba_freed values (9, 'report.t:');
insert into simba_freed values (10, 'report.t:');
insert into simba_freed values (11, 'report');
insert into simba_freed values (12, 'simba.node:2');
insert into simba_freed values (13, 'retired.p:every_31536000s');
insert into simba_freed values (14, 'retired');
insert into simba_freed values (15, 'simba.node:4');
insert into simba_freed values (16, 'api.s:');
insert into simba_session values ('2676b7a31ab1d0874a15ba80b5aab13d', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 8614, '0.1.1+records', 'vm');
insert into simba_session values ('47d7ff1345cc8024cd80a95466233a6b', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 8420, '0.1.1+records', 'vm');
insert into simba_session values ('95e324e970cca2ac3784feb8cd701b9e', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 8541, '0.1.1+records', 'vm');
insert into simba_session values ('ed759717df753b32f6025d948ac7577d', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 8474, '0.1.1+records', 'vm');
