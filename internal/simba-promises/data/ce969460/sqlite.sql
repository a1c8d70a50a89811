-- A SQLite store that the command of commit ce969460 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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
insert into simba_fire values ('audit', 1798876880404, 1, 0);
insert into simba_fire values ('audit.p:every_31536000s', 58945597539159, 1, 0);
insert into simba_fire values ('audit.t:', 3684099848199, 3, 0);
insert into simba_fire values ('backup', 1798877043000, 4, 0);
insert into simba_fire values ('backup.p:every_1s', 58945602937711, 4, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('export', 1798876913404, 1, 0);
insert into simba_fire values ('export.p:every_31536000s', 58945598587735, 1, 0);
insert into simba_fire values ('export.t:', 3684099913735, 3, 0);
insert into simba_fire values ('invoices', 1798876974001, 2, 0);
insert into simba_fire values ('invoices.p:every_2s', 58945600584819, 2, 0);
insert into simba_fire values ('invoices.t:', 3684100034563, 1, 0);
insert into simba_fire values ('ledger', 1798876882281, 1, 1);
insert into simba_fire values ('ledger.p:every_31536000s_at_1324901s', 58945597670231, 1, 0);
insert into simba_fire values ('moving', 1798877073401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58945603830615, 1, 0);
insert into simba_fire values ('moving.t:', 3684100241412, 3, 0);
insert into simba_fire values ('nightly', 1798876860004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58945596914803, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58945596687191, 1, 0);
insert into simba_fire values ('nightly.t:', 3684099794948, 3, 0);
insert into simba_fire values ('payroll', 1798876876404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58945597211479, 1, 0);
insert into simba_fire values ('payroll.t:', 3684099842055, 7, 0);
insert into simba_fire values ('refunds', 1798877014401, 3, 0);
insert into simba_fire values ('refunds.p:every_31449600s', 58945601141875, 1, 0);
insert into simba_fire values ('refunds.p:every_31536000s', 58945600717655, 1, 0);
insert into simba_fire values ('refunds.p:every_5s', 58945601492909, 1, 0);
insert into simba_fire values ('refunds.t:', 3684100120580, 4, 0);
insert into simba_fire values ('report', 1798876865401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58945596949335, 1, 0);
insert into simba_fire values ('report.t:', 3684099811332, 3, 0);
insert into simba_fire values ('retired', 1798876866823, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58945597145943, 1, 0);
insert into simba_fire values ('seasonal', 1798876910001, 1, 0);
insert into simba_fire values ('seasonal.p:every_10s', 58945598358359, 1, 0);
insert into simba_fire values ('shards.m:', 2097154, 2, 0);
insert into simba_fire values ('taxes', 1798877043348, 1, 1);
insert into simba_fire values ('taxes.p:every_31363200s', 58945602945879, 1, 0);
insert into simba_fire values ('taxes.p:every_31449600s', 58945603337331, 1, 0);
insert into simba_fire values ('taxes.p:every_31536000s_at_1325052s', 58945603721133, 1, 0);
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
insert into simba_freed values (18, 'simba.node:1');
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
insert into simba_freed values (32, 'audit.p:every_31536000s');
insert into simba_freed values (33, 'audit.t:');
insert into simba_freed values (34, 'audit.t:');
insert into simba_freed values (35, 'audit.t:');
insert into simba_freed values (36, 'audit');
insert into simba_freed values (37, 'simba.node:4');
insert into simba_freed values (38, 'ledger.p:every_31536000s_at_1324901s');
insert into simba_freed values (39, 'ledger');
insert into simba_freed values (40, 'simba.node:1');
insert into simba_freed values (41, 'books');
insert into simba_freed values (42, 'seasonal.p:every_10s');
insert into simba_freed values (43, 'seasonal');
insert into simba_freed values (44, 'simba.node:4');
insert into simba_freed values (45, 'export.p:every_31536000s');
insert into simba_freed values (46, 'export.t:');
insert into simba_freed values (47, 'export.t:');
insert into simba_freed values (48, 'export.t:');
insert into simba_freed values (49, 'export');
insert into simba_freed values (50, 'simba.node:3');
insert into simba_freed values (51, 'invoices.p:every_2s');
insert into simba_freed values (52, 'invoices');
insert into simba_freed values (53, 'simba.node:3');
insert into simba_freed values (54, 'invoices.p:every_2s');
insert into simba_freed values (55, 'invoices.t:');
insert into simba_freed values (56, 'invoices');
insert into simba_freed values (57, 'simba.node:1');
insert into simba_freed values (58, 'refunds.p:every_31536000s');
insert into simba_freed values (59, 'refunds');
insert into simba_freed values (60, 'simba.node:3');
insert into simba_freed values (61, 'refunds.p:every_31449600s');
insert into simba_freed values (62, 'refunds');
insert into simba_freed values (63, 'simba.node:1');
insert into simba_freed values (64, 'refunds.p:every_5s');
insert into simba_freed values (65, 'refunds.t:');
insert into simba_freed values (66, 'refunds.t:');
insert into simba_freed values (67, 'refunds.t:');
insert into simba_freed values (68, 'refunds.t:');
insert into simba_freed values (69, 'refunds');
insert into simba_freed values (70, 'simba.node:4');
insert into simba_freed values (71, 'backup.p:every_1s');
insert into simba_freed values (72, 'backup');
insert into simba_freed values (73, 'backup.p:every_1s');
insert into simba_freed values (74, 'backup');
insert into simba_freed values (75, 'backup.p:every_1s');
insert into simba_freed values (76, 'backup');
insert into simba_freed values (77, 'backup.p:every_1s');
insert into simba_freed values (78, 'backup');
insert into simba_freed values (79, 'simba.node:2');
insert into simba_freed values (80, 'taxes.p:every_31363200s');
insert into simba_freed values (81, 'taxes');
insert into simba_freed values (82, 'simba.node:2');
insert into simba_freed values (83, 'taxes.p:every_31449600s');
insert into simba_freed values (84, 'taxes');
insert into simba_freed values (85, 'simba.node:1');
insert into simba_freed values (86, 'taxes.p:every_31536000s_at_1325052s');
insert into simba_freed values (87, 'taxes');
insert into simba_freed values (88, 'simba.node:4');
insert into simba_freed values (89, 'migrate');
insert into simba_freed values (90, 'migrate');
insert into simba_freed values (91, 'shards.m:');
insert into simba_freed values (92, 'shards.0');
insert into simba_freed values (93, 'shards.m:1.0');
insert into simba_freed values (94, 'simba.node:1');
insert into simba_freed values (95, 'shards.m:');
insert into simba_freed values (96, 'shards.1');
insert into simba_freed values (97, 'shards.1');
insert into simba_freed values (98, 'shards.0');
insert into simba_freed values (99, 'shards.m:2.0');
insert into simba_freed values (100, 'simba.node:1');
insert into simba_freed values (101, 'moving.p:every_31536000s');
insert into simba_freed values (102, 'moving.t:');
insert into simba_freed values (103, 'simba.candidate:1');
insert into simba_freed values (104, 'moving.t:');
insert into simba_freed values (105, 'simba.candidate:1');
insert into simba_freed values (106, 'moving.t:');
insert into simba_freed values (107, 'simba.candidate:6');
insert into simba_freed values (108, 'simba.node:1');
insert into simba_freed values (109, 'simba.candidate:7');
insert into simba_freed values (110, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 1794556965383);
insert into simba_lease values ('api.s:1', 1, '002fc8f58680189d7b633e6c3290cefa', {now});
insert into simba_lease values ('audit', 1, null, 1587030482945);
insert into simba_lease values ('audit.p:every_31536000s', 1, null, 1587108830508);
insert into simba_lease values ('audit.t:', 3, null, 1589520296107);
insert into simba_lease values ('backup', 4, null, 1751220920866);
insert into simba_lease values ('backup.p:every_1s', 4, null, 1751246079759);
insert into simba_lease values ('billing.m:', 1, null, 1561622956426);
insert into simba_lease values ('books', 1, null, 1590769527140);
insert into simba_lease values ('export', 1, null, 1619926476873);
insert into simba_lease values ('export.p:every_31536000s', 1, null, 1619987307414);
insert into simba_lease values ('export.t:', 3, null, 1622240640296);
insert into simba_lease values ('free', 9007199254740993, null, 1561428873182);
insert into simba_lease values ('held', 9007199254740995, '1586643268b8acda4d962ee1dccc8599', {now});
insert into simba_lease values ('invoices', 2, null, 1679260693074);
insert into simba_lease values ('invoices.p:every_2s', 2, null, 1679356719599);
insert into simba_lease values ('invoices.t:', 1, null, 1679720732849);
insert into simba_lease values ('ledger', 1, null, 1591314899642);
insert into simba_lease values ('ledger.p:every_31536000s_at_1324901s', 1, null, 1591364215026);
insert into simba_lease values ('migrate', 2, null, 1776693027177);
insert into simba_lease values ('moving', 1, null, 1779245760921);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 1779307128992);
insert into simba_lease values ('moving.t:', 3, null, 1784894335416);
insert into simba_lease values ('nightly', 2, null, 1567687625821);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1567737432697);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 1561808346579);
insert into simba_lease values ('nightly.t:', 3, null, 1566964333604);
insert into simba_lease values ('payroll', 1, null, 1577497761572);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 1577585098024);
insert into simba_lease values ('payroll.t:', 7, null, 1585956504444);
insert into simba_lease values ('refunds', 3, null, 1707149154495);
insert into simba_lease values ('refunds.p:every_31449600s', 1, null, 1696122467106);
insert into simba_lease values ('refunds.p:every_31536000s', 1, null, 1684847613799);
insert into simba_lease values ('refunds.p:every_5s', 1, null, 1707192772215);
insert into simba_lease values ('refunds.t:', 4, null, 1723455544936);
insert into simba_lease values ('report', 1, null, 1569878273122);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1569900278070);
insert into simba_lease values ('report.t:', 3, null, 1575087445220);
insert into simba_lease values ('retired', 1, null, 1575873663707);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 1575904271152);
insert into simba_lease values ('seasonal', 1, null, 1612131641080);
insert into simba_lease values ('seasonal.p:every_10s', 1, null, 1612216453918);
insert into simba_lease values ('shards.0', 2, null, 1778411153480);
insert into simba_lease values ('shards.1', 2, null, 1778522608799);
insert into simba_lease values ('shards.m:', 2, null, 1778025982438);
insert into simba_lease values ('shards.m:1.0', 1, null, 1777228075163);
insert into simba_lease values ('shards.m:2.0', 1, null, 1778314279799);
insert into simba_lease values ('simba.candidate:1', 2, null, 1783314756888);
insert into simba_lease values ('simba.candidate:4', 1, '301483c3d4e453f301e1fd41bb10384c', {now});
insert into simba_lease values ('simba.candidate:6', 1, null, 1781046159674);
insert into simba_lease values ('simba.candidate:7', 1, null, 1787708981627);
insert into simba_lease values ('simba.node:1', 10, null, 1779279023585);
insert into simba_lease values ('simba.node:2', 4, '301483c3d4e453f301e1fd41bb10384c', {now});
insert into simba_lease values ('simba.node:3', 3, null, 1684823569789);
insert into simba_lease values ('simba.node:4', 5, null, 1775316054116);
insert into simba_lease values ('simba.node:5', 1, '1586643268b8acda4d962ee1dccc8599', {now});
insert into simba_lease values ('simba.node:7', 1, '2815cf729d894d36ac43ec07e5c3e48c', {now});
insert into simba_lease values ('staging/free', 1, null, 1561532667841);
insert into simba_lease values ('taxes', 3, null, 1775273638750);
insert into simba_lease values ('taxes.p:every_31363200s', 1, null, 1752456162418);
insert into simba_lease values ('taxes.p:every_31449600s', 1, null, 1763826646741);
insert into simba_lease values ('taxes.p:every_31536000s_at_1325052s', 1, null, 1775361522115);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, 'd6f76b34b0565a792a1452bffb18f4e6', {now});
insert into simba_meta values ('store', '81f174078ef8f09c7039f6a24dcf5e83');
insert into simba_queue values ('held', 1, '2815cf729d894d36ac43ec07e5c3e48c', null);
insert into simba_queue values ('moving', 1, '301483c3d4e453f301e1fd41bb10384c', 1792396932028);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('alert', 'audit', 2, '0 {"condition":"failing","since_ms":1798876880377,"position":{"token":1,"started_ms":1798876880208,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876880400,"started_ms":1798876880208,"duration_ms":141,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798876880208,"stage":1},"covers_ms":1798876880208,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798876880400,"started_ms":1798876880208,"duration_ms":141,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798876880208,"stage":1},"covers_ms":1798876880208,"is_final_failure":false}]}');
insert into simba_record values ('alert', 'export', 3, '0 {"condition":"failing","since_ms":1798876913121,"position":{"token":1,"started_ms":1798876913055,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876913400,"started_ms":1798876913055,"duration_ms":60,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798876913055,"stage":1},"covers_ms":1798876913055,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'payroll', 3, '0 {"condition":"failing","since_ms":1798876876827,"position":{"token":1,"started_ms":1798876876712,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876876400,"started_ms":1798876876712,"duration_ms":95,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798876876712,"stage":1},"covers_ms":1798876876712,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'retired', 1, '0 {"condition":"healthy","since_ms":0,"position":{"token":2,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('backfill', 'invoices', 3, '0 [[{"id":15393565777583103190,"scheduled_ms":1798876942000},{"ended":0}]]');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":14910284449849165540,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798876872400,"started_ms":1798876872677,"by":"vm","manual":true}');
insert into simba_record values ('floor', 'shards.m:', 1, '0 2 2 1');
insert into simba_record values ('history', 'audit', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798876878033,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876877953,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876880400,"started_ms":1798876880208,"duration_ms":141,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876880400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'backup', 63, '4 {"plan":{"pattern":"every 1s","since_ms":1798877015152,"installed_ms":null,"token":"4","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"last=100","latest_only":true,"elected_ms":1798877042142,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798877043000,"started_ms":1798877043018,"duration_ms":100,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877042000,"started_ms":1798877042536,"duration_ms":62,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877041000,"started_ms":1798877042483,"duration_ms":38,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877040000,"started_ms":1798877042353,"duration_ms":94,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877039000,"started_ms":1798877042219,"duration_ms":101,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877038000,"started_ms":1798877038018,"duration_ms":81,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877037000,"started_ms":1798877037005,"duration_ms":158,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877036000,"started_ms":1798877036011,"duration_ms":117,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877035000,"started_ms":1798877035013,"duration_ms":123,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877034000,"started_ms":1798877034019,"duration_ms":81,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877033000,"started_ms":1798877033009,"duration_ms":150,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877032000,"started_ms":1798877032018,"duration_ms":151,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877031000,"started_ms":1798877031110,"duration_ms":134,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877030000,"started_ms":1798877030892,"duration_ms":167,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877029000,"started_ms":1798877030737,"duration_ms":125,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877028000,"started_ms":1798877030461,"duration_ms":206,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877027000,"started_ms":1798877030271,"duration_ms":136,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877026000,"started_ms":1798877026017,"duration_ms":154,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877025000,"started_ms":1798877025005,"duration_ms":91,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877024000,"started_ms":1798877024659,"duration_ms":115,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877018000},{"scheduled_ms":1798877017000,"started_ms":1798877017004,"duration_ms":61,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798877017065,"failing_since_ms":1798877018000,"failures":26,"retired":null,"archive":{"entries":[["failed",1798877023000,1798877024531,false],["failed",1798877022000,1798877024409,false],["failed",1798877021000,1798877024279,false],["failed",1798877020000,1798877020025,false],["failed",1798877019000,1798877019016,false],["failed",1798877018000,1798877018016,false],["failed",1798877016000,1798877016027,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798877017000},"unpaid":[{"scheduled_ms":1798877023000,"started_ms":1798877024531,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877022000,"started_ms":1798877024409,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877021000,"started_ms":1798877024279,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877020000,"started_ms":1798877020025,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877019000,"started_ms":1798877019016,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877018000,"started_ms":1798877018016,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877016000,"started_ms":1798877016027,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('history', 'export', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798876910913,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798876910860,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876913400,"started_ms":1798876913055,"duration_ms":60,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876913400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'invoices', 52, '2 {"plan":{"pattern":"every 2s","since_ms":1798876914072,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798876970223,"node":"old-1","definition":null,"handed_over":{"at_ms":1798876974795,"next_run_ms":1798876976000},"gave_up":"1"},"runs":[{"scheduled_ms":1798876946000,"started_ms":1798876975157,"duration_ms":0,"node":null,"token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798876974000,"started_ms":1798876974412,"duration_ms":122,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876942000,"started_ms":1798876973612,"duration_ms":240,"node":"old-1","token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876972000,"started_ms":1798876972041,"duration_ms":366,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876956000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":8,"until_ms":1798876970000},{"scheduled_ms":1798876954000,"started_ms":1798876954030,"duration_ms":681,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798876954000},{"scheduled_ms":1798876952000,"started_ms":1798876952039,"duration_ms":122,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876950000,"started_ms":1798876950015,"duration_ms":199,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876950000},{"scheduled_ms":1798876948000,"started_ms":1798876948048,"duration_ms":164,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876946000,"started_ms":1798876946191,"duration_ms":168,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876946000},{"scheduled_ms":1798876944000,"started_ms":1798876944015,"duration_ms":182,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876942000,"started_ms":1798876942023,"duration_ms":122,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876942000},{"scheduled_ms":1798876940000,"started_ms":1798876940030,"duration_ms":150,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876938000,"started_ms":1798876938016,"duration_ms":163,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876936000,"started_ms":1798876936408,"duration_ms":205,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876934000,"started_ms":1798876934015,"duration_ms":332,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876932000,"started_ms":1798876932011,"duration_ms":132,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876930000,"started_ms":1798876930022,"duration_ms":122,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876928000,"started_ms":1798876928023,"duration_ms":86,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876926000,"started_ms":1798876926018,"duration_ms":159,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876975157,"failing_since_ms":null,"failures":0,"served_ms":1798876974534,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798876916000,1798876916010,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798876924000},"unpaid":[{"scheduled_ms":1798876916000,"started_ms":1798876916010,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('history', 'ledger', 4, '1 {"plan":{"pattern":"every 31536000s at 1324901s","since_ms":1798876882281,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798876882242,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798876902478,"next_run_ms":1798876901000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798876902478}');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798877070208,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798877070174,"node":"old-5","definition":null,"moved":{"at_ms":1798877083173,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798877073400,"started_ms":1798877073313,"duration_ms":2458,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798877075771,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'nightly', 9, '2 {"plan":{"pattern":"every 10s","since_ms":1798876858645,"installed_ms":1798876858524,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876858608,"node":"old-1","definition":null,"handed_over":{"at_ms":1798876860491,"next_run_ms":1798876870000}},"runs":[{"scheduled_ms":1798876860000,"started_ms":1798876860167,"duration_ms":63,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798876860000},{"scheduled_ms":1798876860000,"started_ms":1798876860015,"duration_ms":34,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798876857400,"started_ms":1798876857810,"duration_ms":52,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876857862,"failing_since_ms":1798876860000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798876868484,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876868419,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876876400,"started_ms":1798876876712,"duration_ms":95,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876876400},{"scheduled_ms":1798876872400,"started_ms":1798876872677,"duration_ms":2042,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798876870646,"duration_ms":134,"node":"old-1","token":"1","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876870780,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}');
insert into simba_record values ('history', 'refunds', 14, '3 {"plan":{"pattern":"every 5s","since_ms":1798876998118,"installed_ms":1798876998025,"token":"3","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876998070,"node":"old-1","definition":null,"handed_over":{"at_ms":1798877014892,"next_run_ms":1798877015000}},"runs":[{"scheduled_ms":1798877014400,"started_ms":1798877014265,"duration_ms":70,"node":"old-1","token":"3","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877000000,"started_ms":1798877012223,"duration_ms":96,"node":"old-1","token":"3","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877010000,"started_ms":1798877010026,"duration_ms":53,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877005000,"started_ms":1798877005065,"duration_ms":101,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798876980000},{"scheduled_ms":1798877000000,"started_ms":1798877000055,"duration_ms":157,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798876980000},{"scheduled_ms":1798876980000,"started_ms":null,"duration_ms":null,"node":null,"token":"3","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798876995000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798877014335,"failing_since_ms":null,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798876986963],"former_patterns":["every 31449600s","every 31536000s"]}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798876860810,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876860799,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798876865400,"started_ms":1798876865908,"duration_ms":59,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876865967,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('history', 'seasonal', 4, '1 {"plan":{"pattern":"every 10s","since_ms":1798876903107,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876903077,"node":"old-1","definition":"7207","switched_off_ms":1798876910283,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798876910000,"started_ms":1798876910011,"duration_ms":71,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876910082,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}');
insert into simba_record values ('history', 'taxes', 3, '3 {"plan":{"pattern":"every 31536000s at 1325052s","since_ms":1798877066293,"installed_ms":1798877066115,"token":"3","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798877066222,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798877052000,"started_ms":null,"duration_ms":null,"node":null,"token":"3","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":1,"uncertain":true,"lost_days":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":null,"failing_since_ms":1798877052000,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798877054665],"former_patterns":["every 31449600s","every 31363200s"]}');
insert into simba_record values ('once', '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988', 2, '1 {"at_ms":1798877067455,"key":"v1","lease":"migrate","node":"vm","state":"done"}');
insert into simba_record values ('once', 'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc', 1, '2 {"at_ms":1798877067611,"key":"v2","lease":"migrate","node":"vm","state":"started"}');
insert into simba_record values ('pause', 'invoices', 2, '0 ');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798876866546,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('placement', 'simba.candidate:1', 2, '2 offer,10,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:4', 1, '1 offer,10,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:6', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:7', 1, '1 offer,1,false,true moving
move,301483c3d4e453f301e1fd41bb10384c moving
');
insert into simba_record values ('repair', 'refunds', 3, '0 [[{"id":16587780330019247753,"scheduled_ms":1798877000000,"repair":{"started_ms":1798877000055,"cleared":false}},{"ended":0}]]');
insert into simba_record values ('warnings', 'audit', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798876880619}]');
insert into simba_record values ('warnings', 'export', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798876913302}]');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798876876952}]');
insert into simba_session values ('002fc8f58680189d7b633e6c3290cefa', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 22231, '0.1.7+records.cancel.repair.owed', 'vm');
insert into simba_session values ('1586643268b8acda4d962ee1dccc8599', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 22303, '0.1.7+records.cancel.repair.owed', 'vm');
insert into simba_session values ('2815cf729d894d36ac43ec07e5c3e48c', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 22419, '0.1.7+records.cancel.repair.owed', 'vm');
insert into simba_session values ('301483c3d4e453f301e1fd41bb10384c', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 21108, '0.1.7+records.cancel.repair.owed', 'vm');
insert into simba_session values ('d6f76b34b0565a792a1452bffb18f4e6', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 22168, '0.1.7+records.cancel.repair.owed', 'vm');
