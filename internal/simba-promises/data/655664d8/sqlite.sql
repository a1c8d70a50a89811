-- A SQLite store that the command of commit 655664d8 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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
insert into simba_fire values ('audit', 1798752979404, 1, 0);
insert into simba_fire values ('audit.p:every_31536000s', 58941537551191, 1, 0);
insert into simba_fire values ('audit.t:', 3683846096903, 3, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('export', 1798753014404, 1, 0);
insert into simba_fire values ('export.p:every_31536000s', 58941538698071, 1, 0);
insert into simba_fire values ('export.t:', 3683846170631, 3, 0);
insert into simba_fire values ('invoices', 1798753080000, 2, 0);
insert into simba_fire values ('invoices.p:every_2s', 58941540727923, 2, 0);
insert into simba_fire values ('invoices.t:', 3683846299651, 1, 0);
insert into simba_fire values ('ledger', 1798752980521, 1, 1);
insert into simba_fire values ('ledger.p:every_31536000s_at_1201000s', 58941537649495, 1, 0);
insert into simba_fire values ('moving', 1798753093401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58941541221207, 1, 0);
insert into simba_fire values ('moving.t:', 3683846330372, 3, 0);
insert into simba_fire values ('nightly', 1798752960004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58941536992371, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58941536797527, 1, 0);
insert into simba_fire values ('nightly.t:', 3683846049796, 3, 0);
insert into simba_fire values ('payroll', 1798752975404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58941537223511, 1, 0);
insert into simba_fire values ('payroll.t:', 3683846092807, 7, 0);
insert into simba_fire values ('report', 1798752965401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58941536994135, 1, 0);
insert into simba_fire values ('report.t:', 3683846064132, 3, 0);
insert into simba_fire values ('retired', 1798752966830, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58941537190743, 1, 0);
insert into simba_fire values ('seasonal', 1798753010001, 1, 0);
insert into simba_fire values ('seasonal.p:every_10s', 58941538403159, 1, 0);
insert into simba_fire values ('shards.m:', 2097154, 2, 0);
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
insert into simba_freed values (12, 'simba.node:4');
insert into simba_freed values (13, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin');
insert into simba_freed values (14, 'report.t:');
insert into simba_freed values (15, 'report.t:');
insert into simba_freed values (16, 'report.t:');
insert into simba_freed values (17, 'report');
insert into simba_freed values (18, 'simba.node:2');
insert into simba_freed values (19, 'retired.p:every_31536000s');
insert into simba_freed values (20, 'retired');
insert into simba_freed values (21, 'simba.node:1');
insert into simba_freed values (22, 'payroll.p:every_31536000s');
insert into simba_freed values (23, 'payroll.t:');
insert into simba_freed values (24, 'payroll.t:');
insert into simba_freed values (25, 'payroll.t:');
insert into simba_freed values (26, 'payroll.t:');
insert into simba_freed values (27, 'payroll.t:');
insert into simba_freed values (28, 'payroll.t:');
insert into simba_freed values (29, 'payroll.t:');
insert into simba_freed values (30, 'payroll');
insert into simba_freed values (31, 'simba.node:4');
insert into simba_freed values (32, 'audit.p:every_31536000s');
insert into simba_freed values (33, 'audit.t:');
insert into simba_freed values (34, 'audit.t:');
insert into simba_freed values (35, 'audit.t:');
insert into simba_freed values (36, 'audit');
insert into simba_freed values (37, 'simba.node:1');
insert into simba_freed values (38, 'ledger.p:every_31536000s_at_1201000s');
insert into simba_freed values (39, 'ledger');
insert into simba_freed values (40, 'simba.node:4');
insert into simba_freed values (41, 'books');
insert into simba_freed values (42, 'seasonal.p:every_10s');
insert into simba_freed values (43, 'seasonal');
insert into simba_freed values (44, 'simba.node:3');
insert into simba_freed values (45, 'export.p:every_31536000s');
insert into simba_freed values (46, 'export.t:');
insert into simba_freed values (47, 'export.t:');
insert into simba_freed values (48, 'export.t:');
insert into simba_freed values (49, 'export');
insert into simba_freed values (50, 'simba.node:1');
insert into simba_freed values (51, 'invoices.p:every_2s');
insert into simba_freed values (52, 'invoices');
insert into simba_freed values (53, 'simba.node:2');
insert into simba_freed values (54, 'invoices.p:every_2s');
insert into simba_freed values (55, 'invoices.t:');
insert into simba_freed values (56, 'invoices');
insert into simba_freed values (57, 'simba.node:2');
insert into simba_freed values (58, 'shards.m:');
insert into simba_freed values (59, 'shards.0');
insert into simba_freed values (60, 'shards.m:1.0');
insert into simba_freed values (61, 'simba.node:2');
insert into simba_freed values (62, 'shards.m:');
insert into simba_freed values (63, 'shards.1');
insert into simba_freed values (64, 'shards.0');
insert into simba_freed values (65, 'shards.1');
insert into simba_freed values (66, 'shards.m:2.0');
insert into simba_freed values (67, 'simba.node:3');
insert into simba_freed values (68, 'moving.p:every_31536000s');
insert into simba_freed values (69, 'moving.t:');
insert into simba_freed values (70, 'simba.candidate:2');
insert into simba_freed values (71, 'moving.t:');
insert into simba_freed values (72, 'simba.candidate:1');
insert into simba_freed values (73, 'moving.t:');
insert into simba_freed values (74, 'simba.candidate:6');
insert into simba_freed values (75, 'simba.node:4');
insert into simba_freed values (76, 'simba.candidate:3');
insert into simba_freed values (77, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 1235166206935);
insert into simba_lease values ('api.s:1', 1, '1d21ade50f9a989a3a4a2e98e89097fd', {now});
insert into simba_lease values ('audit', 1, null, 1105649814478);
insert into simba_lease values ('audit.p:every_31536000s', 1, null, 1105732996408);
insert into simba_lease values ('audit.t:', 3, null, 1107914723485);
insert into simba_lease values ('billing.m:', 1, null, 1082710343485);
insert into simba_lease values ('books', 1, null, 1108716390817);
insert into simba_lease values ('export', 1, null, 1140820574692);
insert into simba_lease values ('export.p:every_31536000s', 1, null, 1140933196084);
insert into simba_lease values ('export.t:', 3, null, 1143966928360);
insert into simba_lease values ('free', 9007199254740993, null, 1082344594475);
insert into simba_lease values ('held', 9007199254740995, '7242cee29e7f75f422e97240ae24f705', {now});
insert into simba_lease values ('invoices', 2, null, 1202237111295);
insert into simba_lease values ('invoices.p:every_2s', 2, null, 1202504563899);
insert into simba_lease values ('invoices.t:', 1, null, 1204901138514);
insert into simba_lease values ('ledger', 1, null, 1109111481898);
insert into simba_lease values ('ledger.p:every_31536000s_at_1201000s', 1, null, 1109140253906);
insert into simba_lease values ('moving', 1, null, 1218302596416);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 1218442117660);
insert into simba_lease values ('moving.t:', 3, null, 1225272168648);
insert into simba_lease values ('nightly', 2, null, 1088549793367);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1088596942155);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 1082914389820);
insert into simba_lease values ('nightly.t:', 3, null, 1088049920467);
insert into simba_lease values ('payroll', 1, null, 1096101378547);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 1096141990390);
insert into simba_lease values ('payroll.t:', 7, null, 1104637270530);
insert into simba_lease values ('report', 1, null, 1089502633328);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1089560596701);
insert into simba_lease values ('report.t:', 3, null, 1094817539061);
insert into simba_lease values ('retired', 1, null, 1095410023109);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 1095457139604);
insert into simba_lease values ('seasonal', 1, null, 1131653204087);
insert into simba_lease values ('seasonal.p:every_10s', 1, null, 1131781134355);
insert into simba_lease values ('shards.0', 2, null, 1216404287254);
insert into simba_lease values ('shards.1', 2, null, 1216670017316);
insert into simba_lease values ('shards.m:', 2, null, 1214803750785);
insert into simba_lease values ('shards.m:1.0', 1, null, 1213252763563);
insert into simba_lease values ('shards.m:2.0', 1, null, 1216072759797);
insert into simba_lease values ('simba.candidate:1', 1, null, 1223277290774);
insert into simba_lease values ('simba.candidate:2', 2, 'aac15f5b51cb11964786e09d09635a44', {now});
insert into simba_lease values ('simba.candidate:3', 1, null, 1227220405282);
insert into simba_lease values ('simba.candidate:6', 1, null, 1220404914995);
insert into simba_lease values ('simba.node:1', 5, '7242cee29e7f75f422e97240ae24f705', {now});
insert into simba_lease values ('simba.node:2', 4, null, 1213205835525);
insert into simba_lease values ('simba.node:3', 2, null, 1216072759797);
insert into simba_lease values ('simba.node:4', 5, '7ea9568e98834c9a2109d21c72592dce', {now});
insert into simba_lease values ('simba.node:5', 1, 'aac15f5b51cb11964786e09d09635a44', {now});
insert into simba_lease values ('staging/free', 1, null, 1082522413213);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '51bfe70119667195b838c8850f93354e', {now});
insert into simba_meta values ('store', '12cd549ed65a925195496384d9edcf8e');
insert into simba_queue values ('held', 1, '7ea9568e98834c9a2109d21c72592dce', null);
insert into simba_queue values ('moving', 1, 'aac15f5b51cb11964786e09d09635a44', 1232191374836);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('alert', 'audit', 2, '0 {"condition":"failing","since_ms":1798752979273,"position":{"token":1,"started_ms":1798752979179,"stage":1},"covers_ms":1798752979179,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798752979400,"started_ms":1798752979179,"duration_ms":82,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798752979179,"stage":1},"covers_ms":1798752979179,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798752979400,"started_ms":1798752979179,"duration_ms":82,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798752979179,"stage":1},"covers_ms":1798752979179,"is_final_failure":false}]}');
insert into simba_record values ('alert', 'export', 3, '0 {"condition":"failing","since_ms":1798753015273,"position":{"token":1,"started_ms":1798753014666,"stage":1},"covers_ms":1798753014666,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798753014400,"started_ms":1798753014666,"duration_ms":482,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798753014666,"stage":1},"covers_ms":1798753014666,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'payroll', 3, '0 {"condition":"failing","since_ms":1798752976015,"position":{"token":1,"started_ms":1798752975689,"stage":1},"covers_ms":1798752975689,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798752975400,"started_ms":1798752975689,"duration_ms":256,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798752975689,"stage":1},"covers_ms":1798752975689,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'retired', 1, '0 {"condition":"healthy","since_ms":0,"position":{"token":2,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('backfill', 'invoices', 3, '0 [[{"id":17753007994447880764,"scheduled_ms":1798753044000},{"ended":0}]]');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":3835784599611851657,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798752971400,"started_ms":1798752971653,"by":"vm","manual":true}');
insert into simba_record values ('floor', 'shards.m:', 1, '0 2 2 1');
insert into simba_record values ('history', 'audit', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798752977105,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752977040,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798752979400,"started_ms":1798752979179,"duration_ms":82,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'export', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798753012310,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798753012242,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798753014400,"started_ms":1798753014666,"duration_ms":482,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'invoices', 54, '2 {"plan":{"pattern":"every 2s","since_ms":1798753017161,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798753073645,"node":"old-1","definition":null,"handed_over":{"at_ms":1798753080127,"next_run_ms":1798753080000},"gave_up":"1"},"runs":[{"scheduled_ms":1798753048000,"started_ms":1798753081223,"duration_ms":0,"node":null,"token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798753080000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","missed":0},{"scheduled_ms":1798753044000,"started_ms":1798753078889,"duration_ms":672,"node":"old-1","token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753078000,"started_ms":1798753078092,"duration_ms":619,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753076000,"started_ms":1798753076088,"duration_ms":685,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753074000,"started_ms":1798753074163,"duration_ms":886,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753058000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":8,"until_ms":1798753072000},{"scheduled_ms":1798753056000,"started_ms":1798753056085,"duration_ms":1138,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0},{"scheduled_ms":1798753054000,"started_ms":1798753054094,"duration_ms":649,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753052000,"started_ms":1798753052150,"duration_ms":880,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753050000,"started_ms":1798753050057,"duration_ms":526,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753048000,"started_ms":1798753048091,"duration_ms":593,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753046000,"started_ms":1798753046132,"duration_ms":905,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753044000,"started_ms":1798753044066,"duration_ms":526,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753042000,"started_ms":1798753042090,"duration_ms":721,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753040000,"started_ms":1798753040068,"duration_ms":829,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753038000,"started_ms":1798753038085,"duration_ms":1042,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753036000,"started_ms":1798753036092,"duration_ms":748,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753034000,"started_ms":1798753034163,"duration_ms":746,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753032000,"started_ms":1798753032117,"duration_ms":573,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753081223,"failing_since_ms":1798753080000,"failures":1,"served_ms":1798753078711,"retired":null,"wait_passed_on_ms":1798753080127,"repaired_ms":[1580439600000],"unpaid":[{"scheduled_ms":1798753018000,"started_ms":null,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('history', 'ledger', 4, '1 {"plan":{"pattern":"every 31536000s at 1201000s","since_ms":1798752980521,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798752980484,"node":"old-1","definition":null,"handed_over":{"at_ms":1798753001890,"next_run_ms":1798753000000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798753001890}');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798753089936,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753089774,"node":"old-5","definition":null,"moved":{"at_ms":1798753103389,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798753093400,"started_ms":1798753093233,"duration_ms":3322,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753096555,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'nightly', 9, '2 {"plan":{"pattern":"every 10s","since_ms":1798752959964,"installed_ms":1798752959913,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752959938,"node":"old-1","definition":null,"handed_over":{"at_ms":1798752960618,"next_run_ms":1798752970000}},"runs":[{"scheduled_ms":1798752960000,"started_ms":1798752960182,"duration_ms":140,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798752960000,"started_ms":1798752960005,"duration_ms":54,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798752959400,"started_ms":1798752959344,"duration_ms":60,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798752959404,"failing_since_ms":1798752960000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798752967513,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752967491,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798752975400,"started_ms":1798752975689,"duration_ms":256,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798752971400,"started_ms":1798752971653,"duration_ms":2117,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798752969605,"duration_ms":106,"node":"old-1","token":"1","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798752969711,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798752960918,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752960888,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798752965400,"started_ms":1798752966009,"duration_ms":143,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798752966152,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('history', 'seasonal', 4, '1 {"plan":{"pattern":"every 10s","since_ms":1798753003202,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753003035,"node":"old-1","definition":"7207","switched_off_ms":1798753011036},"runs":[{"scheduled_ms":1798753010000,"started_ms":1798753010067,"duration_ms":789,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753010856,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}');
insert into simba_record values ('pause', 'invoices', 2, '0 ');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798752966591,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('placement', 'simba.candidate:1', 1, '1 offer,10,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:2', 2, '2 offer,10,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:3', 1, '1 offer,1,false,true moving
move,aac15f5b51cb11964786e09d09635a44 moving
');
insert into simba_record values ('placement', 'simba.candidate:6', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('warnings', 'audit', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798752979498}]');
insert into simba_record values ('warnings', 'export', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798753015848}]');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798752976217}]');
insert into simba_session values ('1d21ade50f9a989a3a4a2e98e89097fd', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 12252, '0.1.5+records.cancel.repair', 'vm');
insert into simba_session values ('51bfe70119667195b838c8850f93354e', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 12185, '0.1.5+records.cancel.repair', 'vm');
insert into simba_session values ('7242cee29e7f75f422e97240ae24f705', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 12352, '0.1.5+records.cancel.repair', 'vm');
insert into simba_session values ('7ea9568e98834c9a2109d21c72592dce', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 12507, '0.1.5+records.cancel.repair', 'vm');
insert into simba_session values ('aac15f5b51cb11964786e09d09635a44', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 11327, '0.1.5+records.cancel.repair', 'vm');
