-- A SQLite store that the command of commit 2b846738 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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

insert into simba_fire values ('api.s:', 1048578, 1, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('nightly', 1798430270004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58930962955379, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58930962727767, 1, 0);
insert into simba_fire values ('nightly.t:', 3683185172484, 3, 0);
insert into simba_fire values ('report', 1798430279401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58930963186519, 1, 0);
insert into simba_fire values ('report.t:', 3683185201156, 3, 0);
insert into simba_fire values ('retired', 1798430280916, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58930963415895, 1, 0);
insert into simba_freed values (1, 'free');
insert into simba_freed values (2, 'staging/free');
insert into simba_freed values (3, 'billing.m:');
insert into simba_freed values (4, 'nightly.p:every_31536000s');
insert into simba_freed values (5, 'nightly.t:');
insert into simba_freed values (6, 'nightly.t:');
insert into simba_freed values (7, 'nightly.t:');
insert into simba_freed values (8, 'nightly');
insert into simba_freed values (9, 'simba.node:1');
insert into simba_freed values (10, 'nightly.p:every_10s');
insert into simba_freed values (11, 'nightly');
insert into simba_freed values (12, 'simba.node:2');
insert into simba_freed values (13, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin');
insert into simba_freed values (14, 'report.t:');
insert into simba_freed values (15, 'report.t:');
insert into simba_freed values (16, 'report.t:');
insert into simba_freed values (17, 'report');
insert into simba_freed values (18, 'simba.node:4');
insert into simba_freed values (19, 'retired.p:every_31536000s');
insert into simba_freed values (20, 'retired');
insert into simba_freed values (21, 'simba.node:1');
insert into simba_freed values (22, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 914725407059);
insert into simba_lease values ('api.s:0', 1, '2c853c9d24d0f5f67a34904b0466cba8', {now});
insert into simba_lease values ('billing.m:', 1, null, 890851512179);
insert into simba_lease values ('free', 9007199254740993, null, 889956610250);
insert into simba_lease values ('held', 9007199254740995, '2a72211238773205a50f0a96b88433cf', {now});
insert into simba_lease values ('nightly', 2, null, 896954402806);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 896992427447);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 891172986626);
insert into simba_lease values ('nightly.t:', 3, null, 896536059497);
insert into simba_lease values ('report', 1, null, 903814856133);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 904550155326);
insert into simba_lease values ('report.t:', 3, null, 911512405255);
insert into simba_lease values ('retired', 1, null, 912669998816);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 912687199420);
insert into simba_lease values ('simba.node:1', 3, '2a72211238773205a50f0a96b88433cf', {now});
insert into simba_lease values ('simba.node:2', 1, null, 896981209742);
insert into simba_lease values ('simba.node:4', 2, '96d7051b721de206051ca26513600a34', {now});
insert into simba_lease values ('staging/free', 1, null, 890333344376);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '5df24af9976021789c452e91da68a175', {now});
insert into simba_meta values ('store', '7d07bf5837b1a614c758d1790538fc4b');
insert into simba_queue values ('held', 1, '96d7051b721de206051ca26513600a34', null);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('history', 'nightly', 8, '2 {"plan":{"pattern":"every 10s","since_ms":1798430265236,"installed_ms":1798430265145,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798430270000,"started_ms":1798430270959,"duration_ms":363,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798430270000,"started_ms":1798430270323,"duration_ms":507,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798430264400,"started_ms":1798430264534,"duration_ms":197,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798430264731,"failing_since_ms":1798430270000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798430272878,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798430279400,"started_ms":1798430279382,"duration_ms":296,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798430279678,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798430280375,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_session values ('2a72211238773205a50f0a96b88433cf', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 5024, '0.1.2+records', 'vm');
insert into simba_session values ('2c853c9d24d0f5f67a34904b0466cba8', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 5001, '0.1.2+records', 'vm');
insert into simba_session values ('5df24af9976021789c452e91da68a175', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 4952, '0.1.2+records', 'vm');
insert into simba_session values ('96d7051b721de206051ca26513600a34', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 5070, '0.1.2+records', 'vm');
