-- A SQLite store that the command of commit 22cc1831 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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

-- One row for each name. Only rows of keyed locks are deleted, so no token repeats. A lease is free if its
-- session is null or not in simba_session.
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

-- Small records beside the leases, such as a schedule's history. They are an addition: programs that do not
-- know them share the tables.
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
insert into simba_fire values ('audit', 1798665690404, 1, 0);
insert into simba_fire values ('audit.p:every_31536000s', 58938677166935, 1, 0);
insert into simba_fire values ('audit.t:', 3683667329031, 3, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('ledger', 1798665703874, 1, 1);
insert into simba_fire values ('ledger.p:every_31536000s_at_1113720s', 58938677756759, 1, 0);
insert into simba_fire values ('moving', 1798665745401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58938678870871, 1, 0);
insert into simba_fire values ('moving.t:', 3683667441668, 3, 0);
insert into simba_fire values ('nightly', 1798665630004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58938675264627, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58938674938711, 1, 0);
insert into simba_fire values ('nightly.t:', 3683667187716, 3, 0);
insert into simba_fire values ('payroll', 1798665676404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58938676052823, 1, 0);
insert into simba_fire values ('payroll.t:', 3683667298311, 7, 0);
insert into simba_fire values ('report', 1798665641401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58938675528535, 1, 0);
insert into simba_fire values ('report.t:', 3683667224580, 3, 0);
insert into simba_fire values ('retired', 1798665646839, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58938675888983, 1, 0);
insert into simba_fire values ('seasonal', 1798665730001, 1, 0);
insert into simba_fire values ('seasonal.p:every_10s', 58938678543191, 1, 0);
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
insert into simba_freed values (21, 'simba.node:4');
insert into simba_freed values (22, 'payroll.p:every_31536000s');
insert into simba_freed values (23, 'payroll.t:');
insert into simba_freed values (24, 'payroll.t:');
insert into simba_freed values (25, 'payroll.t:');
insert into simba_freed values (26, 'payroll.t:');
insert into simba_freed values (27, 'payroll.t:');
insert into simba_freed values (28, 'payroll.t:');
insert into simba_freed values (29, 'payroll.t:');
insert into simba_freed values (30, 'payroll');
insert into simba_freed values (31, 'simba.node:2');
insert into simba_freed values (32, 'audit.p:every_31536000s');
insert into simba_freed values (33, 'audit.t:');
insert into simba_freed values (34, 'audit.t:');
insert into simba_freed values (35, 'audit.t:');
insert into simba_freed values (36, 'audit');
insert into simba_freed values (37, 'simba.node:1');
insert into simba_freed values (38, 'ledger.p:every_31536000s_at_1113720s');
insert into simba_freed values (39, 'ledger');
insert into simba_freed values (40, 'simba.node:1');
insert into simba_freed values (41, 'books');
insert into simba_freed values (42, 'seasonal.p:every_10s');
insert into simba_freed values (43, 'seasonal');
insert into simba_freed values (44, 'simba.node:3');
insert into simba_freed values (45, 'moving.p:every_31536000s');
insert into simba_freed values (46, 'simba.candidate:3');
insert into simba_freed values (47, 'moving.t:');
insert into simba_freed values (48, 'moving.t:');
insert into simba_freed values (49, 'simba.candidate:3');
insert into simba_freed values (50, 'moving.t:');
insert into simba_freed values (51, 'simba.candidate:1');
insert into simba_freed values (52, 'simba.node:1');
insert into simba_freed values (53, 'simba.candidate:5');
insert into simba_freed values (54, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 4836382209672);
insert into simba_lease values ('api.s:0', 1, '7bf4bf75d3ed0340a2c24e741855065c', {now});
insert into simba_lease values ('audit', 1, null, 4754130900280);
insert into simba_lease values ('audit.p:every_31536000s', 1, null, 4754429912047);
insert into simba_lease values ('audit.t:', 3, null, 4761083829111);
insert into simba_lease values ('billing.m:', 1, null, 4684881031329);
insert into simba_lease values ('books', 1, null, 4769298674994);
insert into simba_lease values ('free', 9007199254740993, null, 4680178420332);
insert into simba_lease values ('held', 9007199254740995, '35865310a7bfcedef42e967f8373dc63', {now});
insert into simba_lease values ('ledger', 1, null, 4772233190719);
insert into simba_lease values ('ledger.p:every_31536000s_at_1113720s', 1, null, 4772636294541);
insert into simba_lease values ('moving', 1, null, 4806306491623);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 4806694386658);
insert into simba_lease values ('moving.t:', 3, null, 4821039470827);
insert into simba_lease values ('nightly', 2, null, 4695642769240);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 4695796615533);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 4686615582903);
insert into simba_lease values ('nightly.t:', 3, null, 4693510986777);
insert into simba_lease values ('payroll', 1, null, 4720302843360);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 4720549046704);
insert into simba_lease values ('payroll.t:', 7, null, 4747600626854);
insert into simba_lease values ('report', 1, null, 4703805290157);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 4704143810978);
insert into simba_lease values ('report.t:', 3, null, 4711519244882);
insert into simba_lease values ('retired', 1, null, 4715365836960);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 4715705327821);
insert into simba_lease values ('seasonal', 1, null, 4795665409868);
insert into simba_lease values ('seasonal.p:every_10s', 1, null, 4796420515531);
insert into simba_lease values ('simba.candidate:1', 1, null, 4808228789446);
insert into simba_lease values ('simba.candidate:2', 1, '68328debcb0073c1c0a9a91577d2bf82', {now});
insert into simba_lease values ('simba.candidate:3', 2, null, 4817572333747);
insert into simba_lease values ('simba.candidate:5', 1, null, 4822287861024);
insert into simba_lease values ('simba.node:1', 4, null, 4806972538389);
insert into simba_lease values ('simba.node:2', 2, null, 4720549046704);
insert into simba_lease values ('simba.node:3', 2, '68328debcb0073c1c0a9a91577d2bf82', {now});
insert into simba_lease values ('simba.node:4', 3, '35865310a7bfcedef42e967f8373dc63', {now});
insert into simba_lease values ('simba.node:7', 1, '5e4bff5f9e5e1a0ca543909ea1ad6174', {now});
insert into simba_lease values ('staging/free', 1, null, 4682176551161);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '3de5bbd48f594a345ed07a9c644256b3', {now});
insert into simba_meta values ('store', 'd5ca2fac527f448969ebcd1da45ae60b');
insert into simba_queue values ('held', 1, '5e4bff5f9e5e1a0ca543909ea1ad6174', null);
insert into simba_queue values ('moving', 1, '68328debcb0073c1c0a9a91577d2bf82', 4828028467667);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('alert', 'audit', 2, '0 {"condition":"failing","since_ms":1798665691821,"position":{"token":1,"started_ms":1798665690543,"stage":1},"covers_ms":1798665690543,"is_lost":true,"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798665690400,"started_ms":1798665690543,"duration_ms":1116,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798665690543,"stage":1},"covers_ms":1798665690543}],"sender":null}');
insert into simba_record values ('alert', 'payroll', 3, '0 {"condition":"failing","since_ms":1798665678485,"position":{"token":1,"started_ms":1798665676250,"stage":1},"covers_ms":1798665676250,"is_lost":true,"is_summarized":false,"undelivered":[],"sender":null}');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":14565650057360296433,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798665663400,"started_ms":1798665663202,"by":"vm","manual":true}');
insert into simba_record values ('history', 'audit', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798665685865,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798665690400,"started_ms":1798665690543,"duration_ms":1116,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'ledger', 4, '1 {"plan":{"pattern":"every 31536000s at 1113720s","since_ms":1798665703874,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null,"handed_over":{"at_ms":1798665722983,"next_run_ms":1798665720000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798665738218,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-5","definition":null,"moved":{"at_ms":1798665758515,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798665745400,"started_ms":1798665745623,"duration_ms":6143,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665751766,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'nightly', 9, '2 {"plan":{"pattern":"every 10s","since_ms":1798665626919,"installed_ms":1798665626425,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null,"handed_over":{"at_ms":1798665632887,"next_run_ms":1798665640000}},"runs":[{"scheduled_ms":1798665630000,"started_ms":1798665631289,"duration_ms":805,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798665630000,"started_ms":1798665630063,"duration_ms":1028,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798665623400,"started_ms":1798665623512,"duration_ms":778,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665624290,"failing_since_ms":1798665630000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798665651743,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798665676400,"started_ms":1798665676250,"duration_ms":1552,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798665663400,"started_ms":1798665663202,"duration_ms":5083,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798665656640,"duration_ms":1528,"node":"old-1","token":"1","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665658168,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798665635191,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798665641400,"started_ms":1798665641215,"duration_ms":999,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665642214,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('history', 'seasonal', 4, '1 {"plan":{"pattern":"every 10s","since_ms":1798665727963,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":"7207"},"runs":[{"scheduled_ms":1798665730000,"started_ms":1798665730481,"duration_ms":1743,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665732224,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798665644308,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('placement', 'simba.candidate:1', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:2', 1, '1 offer,10,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:3', 2, '2 offer,10,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:5', 1, '1 offer,1,false,true moving
move,68328debcb0073c1c0a9a91577d2bf82 moving
');
insert into simba_record values ('warnings', 'audit', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798665694373}]');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798665679315}]');
insert into simba_session values ('35865310a7bfcedef42e967f8373dc63', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 7766, '0.1.4+records.cancel', 'vm');
insert into simba_session values ('3de5bbd48f594a345ed07a9c644256b3', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 7472, '0.1.4+records.cancel', 'vm');
insert into simba_session values ('5e4bff5f9e5e1a0ca543909ea1ad6174', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 8009, '0.1.4+records.cancel', 'vm');
insert into simba_session values ('68328debcb0073c1c0a9a91577d2bf82', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 6905, '0.1.4+records.cancel', 'vm');
insert into simba_session values ('7bf4bf75d3ed0340a2c24e741855065c', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 7612, '0.1.4+records.cancel', 'vm');
