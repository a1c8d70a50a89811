-- A SQLite store that the command of commit 58b42fd0 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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
insert into simba_fire values ('audit', 1798821669404, 1, 0);
insert into simba_fire values ('audit.p:every_31536000s', 58943788352343, 1, 0);
insert into simba_fire values ('audit.t:', 3683986771975, 3, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('export', 1798821702404, 1, 0);
insert into simba_fire values ('export.p:every_31536000s', 58943789466455, 1, 0);
insert into simba_fire values ('export.t:', 3683986841607, 3, 0);
insert into simba_fire values ('invoices', 1798821760001, 2, 0);
insert into simba_fire values ('invoices.p:every_2s', 58943791365235, 2, 0);
insert into simba_fire values ('invoices.t:', 3683986960387, 1, 0);
insert into simba_fire values ('ledger', 1798821669832, 1, 1);
insert into simba_fire values ('ledger.p:every_31536000s_at_1269689s', 58943788450647, 1, 0);
insert into simba_fire values ('moving', 1798821802401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58943792710487, 1, 0);
insert into simba_fire values ('moving.t:', 3683987046404, 3, 0);
insert into simba_fire values ('nightly', 1798821650004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58943787695219, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58943787467607, 1, 0);
insert into simba_fire values ('nightly.t:', 3683986718724, 3, 0);
insert into simba_fire values ('payroll', 1798821665404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58943788057431, 1, 0);
insert into simba_fire values ('payroll.t:', 3683986769927, 7, 0);
insert into simba_fire values ('refunds', 1798821797401, 3, 0);
insert into simba_fire values ('refunds.p:every_31449600s', 58943791823987, 1, 0);
insert into simba_fire values ('refunds.p:every_31536000s', 58943791432535, 1, 0);
insert into simba_fire values ('refunds.p:every_5s', 58943792142253, 1, 0);
insert into simba_fire values ('refunds.t:', 3683987038212, 4, 0);
insert into simba_fire values ('report', 1798821656401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58943787828055, 1, 0);
insert into simba_fire values ('report.t:', 3683986741252, 3, 0);
insert into simba_fire values ('retired', 1798821657258, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58943788057431, 1, 0);
insert into simba_fire values ('seasonal', 1798821700001, 1, 0);
insert into simba_fire values ('seasonal.p:every_10s', 58943789138775, 1, 0);
insert into simba_fire values ('shards.m:', 2097154, 2, 0);
insert into simba_freed values (1, 'free');
insert into simba_freed values (2, 'staging/free');
insert into simba_freed values (3, 'billing.m:');
insert into simba_freed values (4, 'nightly.p:every_31536000s');
insert into simba_freed values (5, 'nightly.t:');
insert into simba_freed values (6, 'nightly.t:');
insert into simba_freed values (7, 'nightly.t:');
insert into simba_freed values (8, 'nightly');
insert into simba_freed values (9, 'simba.node:4');
insert into simba_freed values (10, 'nightly.p:every_10s');
insert into simba_freed values (11, 'nightly');
insert into simba_freed values (12, 'simba.node:4');
insert into simba_freed values (13, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin');
insert into simba_freed values (14, 'report.t:');
insert into simba_freed values (15, 'report.t:');
insert into simba_freed values (16, 'report.t:');
insert into simba_freed values (17, 'report');
insert into simba_freed values (18, 'simba.node:4');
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
insert into simba_freed values (31, 'simba.node:2');
insert into simba_freed values (32, 'audit.p:every_31536000s');
insert into simba_freed values (33, 'audit.t:');
insert into simba_freed values (34, 'audit.t:');
insert into simba_freed values (35, 'audit.t:');
insert into simba_freed values (36, 'audit');
insert into simba_freed values (37, 'simba.node:1');
insert into simba_freed values (38, 'ledger.p:every_31536000s_at_1269689s');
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
insert into simba_freed values (53, 'simba.node:4');
insert into simba_freed values (54, 'invoices.p:every_2s');
insert into simba_freed values (55, 'invoices.t:');
insert into simba_freed values (56, 'invoices');
insert into simba_freed values (57, 'simba.node:1');
insert into simba_freed values (58, 'refunds.p:every_31536000s');
insert into simba_freed values (59, 'refunds');
insert into simba_freed values (60, 'simba.node:3');
insert into simba_freed values (61, 'refunds.p:every_31449600s');
insert into simba_freed values (62, 'refunds');
insert into simba_freed values (63, 'simba.node:3');
insert into simba_freed values (64, 'refunds.p:every_5s');
insert into simba_freed values (65, 'refunds.t:');
insert into simba_freed values (66, 'refunds.t:');
insert into simba_freed values (67, 'refunds.t:');
insert into simba_freed values (68, 'refunds.t:');
insert into simba_freed values (69, 'refunds');
insert into simba_freed values (70, 'simba.node:2');
insert into simba_freed values (71, 'shards.m:');
insert into simba_freed values (72, 'shards.0');
insert into simba_freed values (73, 'shards.m:1.0');
insert into simba_freed values (74, 'simba.node:3');
insert into simba_freed values (75, 'shards.m:');
insert into simba_freed values (76, 'shards.1');
insert into simba_freed values (77, 'shards.1');
insert into simba_freed values (78, 'shards.0');
insert into simba_freed values (79, 'shards.m:2.0');
insert into simba_freed values (80, 'simba.node:4');
insert into simba_freed values (81, 'moving.p:every_31536000s');
insert into simba_freed values (82, 'moving.t:');
insert into simba_freed values (83, 'simba.candidate:4');
insert into simba_freed values (84, 'moving.t:');
insert into simba_freed values (85, 'simba.candidate:3');
insert into simba_freed values (86, 'moving.t:');
insert into simba_freed values (87, 'simba.candidate:1');
insert into simba_freed values (88, 'simba.node:1');
insert into simba_freed values (89, 'simba.candidate:3');
insert into simba_freed values (90, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 1471044580167);
insert into simba_lease values ('api.s:1', 1, 'ec33166c44c3f7b62d9758b84a12b047', {now});
insert into simba_lease values ('audit', 1, null, 1323502838534);
insert into simba_lease values ('audit.p:every_31536000s', 1, null, 1323891244282);
insert into simba_lease values ('audit.t:', 3, null, 1326534404214);
insert into simba_lease values ('billing.m:', 1, null, 1295578541460);
insert into simba_lease values ('books', 1, null, 1326832769386);
insert into simba_lease values ('export', 1, null, 1357634793047);
insert into simba_lease values ('export.p:every_31536000s', 1, null, 1357660318338);
insert into simba_lease values ('export.t:', 3, null, 1359768230275);
insert into simba_lease values ('free', 9007199254740993, null, 1295046366210);
insert into simba_lease values ('held', 9007199254740995, '0d2c5fd44e3e4f17618f1af0568a3a43', {now});
insert into simba_lease values ('invoices', 2, null, 1414862198883);
insert into simba_lease values ('invoices.p:every_2s', 2, null, 1414904684109);
insert into simba_lease values ('invoices.t:', 1, null, 1415390256706);
insert into simba_lease values ('ledger', 1, null, 1327100967180);
insert into simba_lease values ('ledger.p:every_31536000s_at_1269689s', 1, null, 1327120182057);
insert into simba_lease values ('moving', 1, null, 1456918833093);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 1456936666571);
insert into simba_lease values ('moving.t:', 3, null, 1462940784586);
insert into simba_lease values ('nightly', 2, null, 1302590034598);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1302632483872);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 1297144946583);
insert into simba_lease values ('nightly.t:', 3, null, 1302304187579);
insert into simba_lease values ('payroll', 1, null, 1314880848324);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 1314900810389);
insert into simba_lease values ('payroll.t:', 7, null, 1323086488950);
insert into simba_lease values ('refunds', 3, null, 1439036474121);
insert into simba_lease values ('refunds.p:every_31449600s', 1, null, 1428422694840);
insert into simba_lease values ('refunds.p:every_31536000s', 1, null, 1417922649907);
insert into simba_lease values ('refunds.p:every_5s', 1, null, 1439086553018);
insert into simba_lease values ('refunds.t:', 4, null, 1455320372208);
insert into simba_lease values ('report', 1, null, 1307934920553);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1307970628281);
insert into simba_lease values ('report.t:', 3, null, 1314000129297);
insert into simba_lease values ('retired', 1, null, 1314402240560);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 1314446469935);
insert into simba_lease values ('seasonal', 1, null, 1347531507101);
insert into simba_lease values ('seasonal.p:every_10s', 1, null, 1347544835928);
insert into simba_lease values ('shards.0', 2, null, 1456465176873);
insert into simba_lease values ('shards.1', 2, null, 1456545255369);
insert into simba_lease values ('shards.m:', 2, null, 1456161962497);
insert into simba_lease values ('shards.m:1.0', 1, null, 1455777274729);
insert into simba_lease values ('shards.m:2.0', 1, null, 1456364284317);
insert into simba_lease values ('simba.candidate:1', 1, null, 1458738861768);
insert into simba_lease values ('simba.candidate:3', 2, null, 1465407823743);
insert into simba_lease values ('simba.candidate:4', 1, null, 1457513269987);
insert into simba_lease values ('simba.candidate:5', 1, '804be246b297b8fc6fbce45de99d50b0', {now});
insert into simba_lease values ('simba.node:1', 5, null, 1456925819821);
insert into simba_lease values ('simba.node:2', 3, '0d2c5fd44e3e4f17618f1af0568a3a43', {now});
insert into simba_lease values ('simba.node:3', 5, '04083fa4dd4d3728191dddd7a4de87b6', {now});
insert into simba_lease values ('simba.node:4', 7, '804be246b297b8fc6fbce45de99d50b0', {now});
insert into simba_lease values ('staging/free', 1, null, 1295331115667);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, 'bffe5b3b920481db42cd7ccc2ea347f3', {now});
insert into simba_meta values ('store', '942507c36de9cf4e2bb71807fa661a1c');
insert into simba_queue values ('held', 1, '04083fa4dd4d3728191dddd7a4de87b6', null);
insert into simba_queue values ('moving', 1, '804be246b297b8fc6fbce45de99d50b0', 1470058213762);
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_record values ('alert', 'audit', 2, '0 {"condition":"failing","since_ms":1798821669233,"position":{"token":1,"started_ms":1798821669136,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798821669400,"started_ms":1798821669136,"duration_ms":96,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798821669136,"stage":1},"covers_ms":1798821669136,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798821669400,"started_ms":1798821669136,"duration_ms":96,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798821669136,"stage":1},"covers_ms":1798821669136,"is_final_failure":false}]}');
insert into simba_record values ('alert', 'export', 3, '0 {"condition":"failing","since_ms":1798821702465,"position":{"token":1,"started_ms":1798821702404,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798821702400,"started_ms":1798821702404,"duration_ms":60,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798821702404,"stage":1},"covers_ms":1798821702404,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'payroll', 3, '0 {"condition":"failing","since_ms":1798821665782,"position":{"token":1,"started_ms":1798821665717,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798821665400,"started_ms":1798821665717,"duration_ms":54,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798821665717,"stage":1},"covers_ms":1798821665717,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('alert', 'retired', 1, '0 {"condition":"healthy","since_ms":0,"position":{"token":2,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('backfill', 'invoices', 3, '0 [[{"id":7679393049522098294,"scheduled_ms":1798821730000},{"ended":0}]]');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":8530548530095037081,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798821661400,"started_ms":1798821661702,"by":"vm","manual":true}');
insert into simba_record values ('floor', 'shards.m:', 1, '0 2 2 1');
insert into simba_record values ('history', 'audit', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798821666600,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821666408,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798821669400,"started_ms":1798821669136,"duration_ms":96,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821669400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'export', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798821700362,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798821700357,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798821702400,"started_ms":1798821702404,"duration_ms":60,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821702400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('history', 'invoices', 51, '2 {"plan":{"pattern":"every 2s","since_ms":1798821702886,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798821757581,"node":"old-1","definition":null,"handed_over":{"at_ms":1798821760165,"next_run_ms":1798821762000},"gave_up":"1"},"runs":[{"scheduled_ms":1798821734000,"started_ms":1798821760281,"duration_ms":0,"node":null,"token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798821760000,"started_ms":1798821760006,"duration_ms":87,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821730000,"started_ms":1798821759680,"duration_ms":90,"node":"old-1","token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821758000,"started_ms":1798821758013,"duration_ms":83,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821744000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":7,"until_ms":1798821756000},{"scheduled_ms":1798821742000,"started_ms":1798821742007,"duration_ms":189,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798821742000},{"scheduled_ms":1798821740000,"started_ms":1798821740020,"duration_ms":89,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821738000,"started_ms":1798821738012,"duration_ms":133,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821738000},{"scheduled_ms":1798821736000,"started_ms":1798821736482,"duration_ms":138,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821734000,"started_ms":1798821734008,"duration_ms":97,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821734000},{"scheduled_ms":1798821732000,"started_ms":1798821732014,"duration_ms":94,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821730000,"started_ms":1798821730018,"duration_ms":86,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821730000},{"scheduled_ms":1798821728000,"started_ms":1798821728011,"duration_ms":56,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821726000,"started_ms":1798821726008,"duration_ms":119,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821724000,"started_ms":1798821724013,"duration_ms":75,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821722000,"started_ms":1798821722011,"duration_ms":81,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821720000,"started_ms":1798821720016,"duration_ms":92,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821718000,"started_ms":1798821718008,"duration_ms":84,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821716000,"started_ms":1798821716011,"duration_ms":80,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821714000,"started_ms":1798821714008,"duration_ms":63,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821760281,"failing_since_ms":null,"failures":0,"served_ms":1798821760093,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798821704000,1798821704004,false]],"cut_ms":null,"cleared_ms":null},"unpaid":[{"scheduled_ms":1798821704000,"started_ms":1798821704004,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('history', 'ledger', 4, '1 {"plan":{"pattern":"every 31536000s at 1269689s","since_ms":1798821669832,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798821669817,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798821690050,"next_run_ms":1798821689000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798821690050}');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798821799652,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821799635,"node":"old-5","definition":null,"moved":{"at_ms":1798821812648,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798821802400,"started_ms":1798821802696,"duration_ms":2933,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821805629,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'nightly', 10, '2 {"plan":{"pattern":"every 10s","since_ms":1798821645325,"installed_ms":1798821645289,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821645312,"node":"old-1","definition":null,"handed_over":{"at_ms":1798821650473,"next_run_ms":1798821660000}},"runs":[{"scheduled_ms":1798821650000,"started_ms":1798821650271,"duration_ms":71,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798821650000},{"scheduled_ms":1798821650000,"started_ms":1798821650013,"duration_ms":133,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798821644400,"started_ms":1798821644937,"duration_ms":56,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821644993,"failing_since_ms":1798821650000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798821657641,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821657608,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798821665400,"started_ms":1798821665717,"duration_ms":54,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798821665400},{"scheduled_ms":1798821661400,"started_ms":1798821661702,"duration_ms":2038,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798821659664,"duration_ms":49,"node":"old-1","token":"1","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821659713,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}');
insert into simba_record values ('history', 'refunds', 14, '3 {"plan":{"pattern":"every 5s","since_ms":1798821781810,"installed_ms":1798821781717,"token":"3","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821781761,"node":"old-1","definition":null,"handed_over":{"at_ms":1798821798241,"next_run_ms":1798821800000}},"runs":[{"scheduled_ms":1798821797400,"started_ms":1798821797904,"duration_ms":100,"node":"old-1","token":"3","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821785000,"started_ms":1798821795901,"duration_ms":84,"node":"old-1","token":"3","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821795000,"started_ms":1798821795017,"duration_ms":104,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798821790000,"started_ms":1798821790016,"duration_ms":78,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798821765000},{"scheduled_ms":1798821785000,"started_ms":1798821785013,"duration_ms":80,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798821765000},{"scheduled_ms":1798821765000,"started_ms":null,"duration_ms":null,"node":null,"token":"3","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798821780000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798821798004,"failing_since_ms":null,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798821771089],"former_patterns":["every 31449600s","every 31536000s"]}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798821650679,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821650670,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798821656400,"started_ms":1798821656607,"duration_ms":81,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821656688,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('history', 'seasonal', 4, '1 {"plan":{"pattern":"every 10s","since_ms":1798821690265,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798821690249,"node":"old-1","definition":"7207","switched_off_ms":1798821700157,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798821700000,"started_ms":1798821700008,"duration_ms":55,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798821700063,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}');
insert into simba_record values ('pause', 'invoices', 2, '0 ');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798821656922,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('placement', 'simba.candidate:1', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:3', 2, '2 offer,1,false,true moving
move,804be246b297b8fc6fbce45de99d50b0 moving
');
insert into simba_record values ('placement', 'simba.candidate:4', 1, '1 offer,1,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:5', 1, '1 offer,10,false,true moving
');
insert into simba_record values ('repair', 'refunds', 3, '0 [[{"id":16410533265351618290,"scheduled_ms":1798821785000,"repair":{"started_ms":1798821785013,"cleared":false}},{"ended":0}]]');
insert into simba_record values ('warnings', 'audit', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798821669331}]');
insert into simba_record values ('warnings', 'export', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798821702577}]');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798821665852}]');
insert into simba_session values ('04083fa4dd4d3728191dddd7a4de87b6', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 21811, '0.1.6+records.cancel.repair.owed', 'vm');
insert into simba_session values ('0d2c5fd44e3e4f17618f1af0568a3a43', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 21777, '0.1.6+records.cancel.repair.owed', 'vm');
insert into simba_session values ('804be246b297b8fc6fbce45de99d50b0', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 21486, '0.1.6+records.cancel.repair.owed', 'vm');
insert into simba_session values ('bffe5b3b920481db42cd7ccc2ea347f3', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 21737, '0.1.6+records.cancel.repair.owed', 'vm');
insert into simba_session values ('ec33166c44c3f7b62d9758b84a12b047', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 21758, '0.1.6+records.cancel.repair.owed', 'vm');
