-- A SQLite store that the command of commit c2cbd256 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('moving', 1798521537401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58933953626967, 1, 0);
insert into simba_fire values ('moving.t:', 3683372103684, 3, 0);
insert into simba_fire values ('nightly', 1798521510004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58933952740467, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58933952447319, 1, 0);
insert into simba_fire values ('nightly.t:', 3683372029956, 3, 0);
insert into simba_fire values ('payroll', 1798521532404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58933953266519, 1, 0);
insert into simba_fire values ('payroll.t:', 3683372095495, 7, 0);
insert into simba_fire values ('report', 1798521517401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58933952906071, 1, 0);
insert into simba_fire values ('report.t:', 3683372058628, 3, 0);
insert into simba_fire values ('retired', 1798521521803, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58933953200983, 1, 0);
insert into simba_freed values (1, 'free');
insert into simba_freed values (2, 'staging/free');
insert into simba_freed values (3, 'billing.m:');
insert into simba_freed values (4, 'nightly.p:every_31536000s');
insert into simba_freed values (5, 'nightly.t:');
insert into simba_freed values (6, 'nightly.t:');
insert into simba_freed values (7, 'nightly.t:');
insert into simba_freed values (8, 'nightly');
insert into simba_freed values (9, 'simba.node:2');
insert into simba_freed values (10, 'nightly.p:every_10s');
insert into simba_freed values (11, 'nightly');
insert into simba_freed values (12, 'simba.node:3');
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
insert into simba_freed values (31, 'simba.node:1');
insert into simba_freed values (32, 'moving.p:every_31536000s');
insert into simba_freed values (33, 'moving.t:');
insert into simba_freed values (34, 'simba.candidate:1');
insert into simba_freed values (35, 'moving.t:');
insert into simba_freed values (36, 'simba.candidate:4');
insert into simba_freed values (37, 'moving.t:');
insert into simba_freed values (38, 'simba.candidate:3');
insert into simba_freed values (39, 'simba.node:3');
insert into simba_freed values (40, 'simba.candidate:1');
insert into simba_freed values (41, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 895145540454);
insert into simba_lease values ('api.s:1', 1, '4fe4a42fd8e2bdb7008dfe5b39f5e229', {now});
insert into simba_lease values ('billing.m:', 1, null, 842701186240);
insert into simba_lease values ('free', 9007199254740993, null, 841002787211);
insert into simba_lease values ('held', 9007199254740995, '848a909201c591c18c0369c16f879069', {now});
insert into simba_lease values ('moving', 1, null, 879911268883);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 880008450971);
insert into simba_lease values ('moving.t:', 3, null, 887177123012);
insert into simba_lease values ('nightly', 2, null, 852122380487);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 852184773721);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 844423382260);
insert into simba_lease values ('nightly.t:', 3, null, 850988278082);
insert into simba_lease values ('payroll', 1, null, 869386558245);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 869448127687);
insert into simba_lease values ('payroll.t:', 7, null, 878301405192);
insert into simba_lease values ('report', 1, null, 858180223582);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 858202837877);
insert into simba_lease values ('report.t:', 3, null, 864316814756);
insert into simba_lease values ('retired', 1, null, 867275567205);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 867440826325);
insert into simba_lease values ('simba.candidate:1', 2, null, 888621511789);
insert into simba_lease values ('simba.candidate:3', 1, null, 881826910114);
insert into simba_lease values ('simba.candidate:4', 1, null, 885233655016);
insert into simba_lease values ('simba.candidate:6', 1, '0a3ab8b13ba5c7683aa6cd6e8dbc7e44', {now});
insert into simba_lease values ('simba.node:1', 2, '848a909201c591c18c0369c16f879069', {now});
insert into simba_lease values ('simba.node:2', 2, '0a3ab8b13ba5c7683aa6cd6e8dbc7e44', {now});
insert into simba_lease values ('simba.node:3', 2, null, 880033520519);
insert into simba_lease values ('simba.node:4', 2, null, 867489129523);
insert into simba_lease values ('simba.node:6', 1, '5f2da2a95a529b425161fcbcdf3bbbbc', {now});
insert into simba_lease values ('staging/free', 1, null, 841946872333);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '5425e1184d5e311267a8f4c4a44bd865', {now});
insert into simba_meta values ('store', '8169bfb2841e2bd789e1543145027e9b');
insert into simba_queue values ('held', 1, '5f2da2a95a529b425161fcbcdf3bbbbc', null);
insert into simba_queue values ('moving', 1, '0a3ab8b13ba5c7683aa6cd6e8dbc7e44', 893404844690);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('alert', 'payroll', 1, '0 {"condition":"failing","since_ms":1798521532422}');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":10733795003365776802,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798521527400,"started_ms":1798521528006,"by":"vm"}');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798521534239,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-5","definition":null,"moved":{"at_ms":1798521547453,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798521537400,"started_ms":1798521538119,"duration_ms":3216,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521541335,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'nightly', 8, '2 {"plan":{"pattern":"every 10s","since_ms":1798521506491,"installed_ms":1798521506300,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798521510000,"started_ms":1798521510887,"duration_ms":628,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798521510000,"started_ms":1798521510091,"duration_ms":630,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798521504400,"started_ms":1798521504716,"duration_ms":422,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521505138,"failing_since_ms":1798521510000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798521523714,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798521532400,"started_ms":1798521532144,"duration_ms":272,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798521527400,"started_ms":1798521528006,"duration_ms":2077,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798521526006,"duration_ms":608,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521526614,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798521512471,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798521517400,"started_ms":1798521517731,"duration_ms":695,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521518426,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798521519648,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('placement', 'simba.candidate:1', 2, '2 offer,1,false,true moving
move,0a3ab8b13ba5c7683aa6cd6e8dbc7e44 moving
');
insert into simba_record values ('placement', 'simba.candidate:3', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:4', 1, '1 offer,10,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:6', 1, '1 offer,10,false,true moving
');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798521532785}]');
insert into simba_session values ('0a3ab8b13ba5c7683aa6cd6e8dbc7e44', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 26501, '0.1.3+records.cancel', 'vm');
insert into simba_session values ('4fe4a42fd8e2bdb7008dfe5b39f5e229', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 27253, '0.1.3+records.cancel', 'vm');
insert into simba_session values ('5425e1184d5e311267a8f4c4a44bd865', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 27193, '0.1.3+records.cancel', 'vm');
insert into simba_session values ('5f2da2a95a529b425161fcbcdf3bbbbc', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 27358, '0.1.3+records.cancel', 'vm');
insert into simba_session values ('848a909201c591c18c0369c16f879069', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 27304, '0.1.3+records.cancel', 'vm');
