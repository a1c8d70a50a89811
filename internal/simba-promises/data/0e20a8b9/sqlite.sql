-- A SQLite store that the command of commit 0e20a8b9 wrote under populate.sh. {boot} stands for this host's boot id, {now} for its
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
insert into simba_fire values ('audit', 1798975499404, 1, 0);
insert into simba_fire values ('audit.p:every_31536000s', 58948829086551, 1, 0);
insert into simba_fire values ('audit.t:', 3684301817863, 3, 0);
insert into simba_fire values ('backup', 1798975654002, 4, 0);
insert into simba_fire values ('backup.p:every_1s', 58948834321263, 4, 0);
insert into simba_fire values ('billing.m:', 1048580, 1, 0);
insert into simba_fire values ('export', 1798975532404, 1, 0);
insert into simba_fire values ('export.p:every_31536000s', 58948830167895, 1, 0);
insert into simba_fire values ('export.t:', 3684301887495, 3, 0);
insert into simba_fire values ('invoices', 1798975590000, 2, 0);
insert into simba_fire values ('invoices.p:every_2s', 58948832066675, 2, 0);
insert into simba_fire values ('invoices.t:', 3684302004227, 1, 0);
insert into simba_fire values ('ledger', 1798975500757, 1, 1);
insert into simba_fire values ('ledger.p:every_31536000s_at_1423520s', 58948829184855, 1, 0);
insert into simba_fire values ('moving', 1798975725401, 1, 0);
insert into simba_fire values ('moving.p:every_31536000s', 58948836459351, 1, 0);
insert into simba_fire values ('moving.t:', 3684302280708, 3, 0);
insert into simba_fire values ('nightly', 1798975480004, 2, 0);
insert into simba_fire values ('nightly.p:every_10s', 58948828232819, 1, 0);
insert into simba_fire values ('nightly.p:every_31536000s', 58948828005207, 1, 0);
insert into simba_fire values ('nightly.t:', 3684301750276, 3, 0);
insert into simba_fire values ('payroll', 1798975496404, 1, 0);
insert into simba_fire values ('payroll.p:every_31536000s', 58948828791639, 1, 0);
insert into simba_fire values ('payroll.t:', 3684301813767, 7, 0);
insert into simba_fire values ('refunds', 1798975628401, 3, 0);
insert into simba_fire values ('refunds.p:every_31449600s', 58948832525427, 1, 0);
insert into simba_fire values ('refunds.p:every_31536000s', 58948832133975, 1, 0);
insert into simba_fire values ('refunds.p:every_5s', 58948832876461, 1, 0);
insert into simba_fire values ('refunds.t:', 3684302082052, 4, 0);
insert into simba_fire values ('report', 1798975486401, 1, 0);
insert into simba_fire values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 58948828562263, 1, 0);
insert into simba_fire values ('report.t:', 3684301785092, 3, 0);
insert into simba_fire values ('retired', 1798975487258, 1, 1);
insert into simba_fire values ('retired.p:every_31536000s', 58948828758871, 1, 0);
insert into simba_fire values ('seasonal', 1798975530001, 1, 0);
insert into simba_fire values ('seasonal.p:every_10s', 58948829872983, 1, 0);
insert into simba_fire values ('shards.m:', 2097154, 2, 0);
insert into simba_fire values ('skewed', 1798976310001, 1, 0);
insert into simba_fire values ('skewed.p:every_5s', 58948855659635, 2, 0);
insert into simba_fire values ('taxes', 1798975656658, 1, 1);
insert into simba_fire values ('taxes.p:every_31363200s', 58948834296663, 1, 0);
insert into simba_fire values ('taxes.p:every_31449600s', 58948834688115, 1, 0);
insert into simba_fire values ('taxes.p:every_31536000s_at_1423664s', 58948835006381, 1, 0);
insert into simba_fire values ('transfers', 1798975705001, 2, 0);
insert into simba_fire values ('transfers.p:every_5s', 58948835703923, 2, 0);
insert into simba_fire values ('transfers.t:', 3684302233603, 1, 0);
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
insert into simba_freed values (31, 'simba.node:3');
insert into simba_freed values (32, 'audit.p:every_31536000s');
insert into simba_freed values (33, 'audit.t:');
insert into simba_freed values (34, 'audit.t:');
insert into simba_freed values (35, 'audit.t:');
insert into simba_freed values (36, 'audit');
insert into simba_freed values (37, 'simba.node:1');
insert into simba_freed values (38, 'ledger.p:every_31536000s_at_1423520s');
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
insert into simba_freed values (53, 'simba.node:2');
insert into simba_freed values (54, 'invoices.p:every_2s');
insert into simba_freed values (55, 'invoices.t:');
insert into simba_freed values (56, 'invoices');
insert into simba_freed values (57, 'simba.node:1');
insert into simba_freed values (58, 'refunds.p:every_31536000s');
insert into simba_freed values (59, 'refunds');
insert into simba_freed values (60, 'simba.node:2');
insert into simba_freed values (61, 'refunds.p:every_31449600s');
insert into simba_freed values (62, 'refunds');
insert into simba_freed values (63, 'simba.node:2');
insert into simba_freed values (64, 'refunds.p:every_5s');
insert into simba_freed values (65, 'refunds.t:');
insert into simba_freed values (66, 'refunds.t:');
insert into simba_freed values (67, 'refunds.t:');
insert into simba_freed values (68, 'refunds.t:');
insert into simba_freed values (69, 'refunds');
insert into simba_freed values (70, 'simba.node:2');
insert into simba_freed values (71, 'backup.p:every_1s');
insert into simba_freed values (72, 'backup');
insert into simba_freed values (73, 'backup.p:every_1s');
insert into simba_freed values (74, 'backup');
insert into simba_freed values (75, 'backup.p:every_1s');
insert into simba_freed values (76, 'backup');
insert into simba_freed values (77, 'backup.p:every_1s');
insert into simba_freed values (78, 'backup');
insert into simba_freed values (79, 'simba.node:3');
insert into simba_freed values (80, 'taxes.p:every_31363200s');
insert into simba_freed values (81, 'taxes');
insert into simba_freed values (82, 'simba.node:2');
insert into simba_freed values (83, 'taxes.p:every_31449600s');
insert into simba_freed values (84, 'taxes');
insert into simba_freed values (85, 'simba.node:1');
insert into simba_freed values (86, 'taxes.p:every_31536000s_at_1423664s');
insert into simba_freed values (87, 'taxes');
insert into simba_freed values (88, 'simba.node:4');
insert into simba_freed values (89, 'transfers.p:every_5s');
insert into simba_freed values (90, 'simba.node:3');
insert into simba_freed values (91, 'transfers');
insert into simba_freed values (92, 'transfers.p:every_5s');
insert into simba_freed values (93, 'transfers.t:');
insert into simba_freed values (94, 'transfers');
insert into simba_freed values (95, 'simba.node:1');
insert into simba_freed values (96, 'skewed.p:every_5s');
insert into simba_freed values (97, 'skewed');
insert into simba_freed values (98, 'simba.node:3');
insert into simba_freed values (99, 'skewed.p:every_5s');
insert into simba_freed values (100, 'skewed');
insert into simba_freed values (101, 'simba.node:1');
insert into simba_freed values (102, 'migrate');
insert into simba_freed values (103, 'migrate');
insert into simba_freed values (104, 'shards.m:');
insert into simba_freed values (105, 'shards.0');
insert into simba_freed values (106, 'shards.m:1.0');
insert into simba_freed values (107, 'simba.node:4');
insert into simba_freed values (108, 'shards.m:');
insert into simba_freed values (109, 'shards.1');
insert into simba_freed values (110, 'shards.1');
insert into simba_freed values (111, 'shards.0');
insert into simba_freed values (112, 'shards.m:2.0');
insert into simba_freed values (113, 'simba.node:2');
insert into simba_freed values (114, 'moving.p:every_31536000s');
insert into simba_freed values (115, 'moving.t:');
insert into simba_freed values (116, 'simba.candidate:2');
insert into simba_freed values (117, 'moving.t:');
insert into simba_freed values (118, 'simba.candidate:3');
insert into simba_freed values (119, 'moving.t:');
insert into simba_freed values (120, 'simba.candidate:1');
insert into simba_freed values (121, 'simba.node:1');
insert into simba_freed values (122, 'simba.candidate:3');
insert into simba_freed values (123, 'api.s:');
insert into simba_lease values ('api.s:', 1, null, 2248040324759);
insert into simba_lease values ('api.s:1', 1, '2169ced10e068f18d285f00a4b2972a9', {now});
insert into simba_lease values ('audit', 1, null, 2007973434529);
insert into simba_lease values ('audit.p:every_31536000s', 1, null, 2008044235595);
insert into simba_lease values ('audit.t:', 3, null, 2010332238271);
insert into simba_lease values ('backup', 4, null, 2166764750555);
insert into simba_lease values ('backup.p:every_1s', 4, null, 2166825820331);
insert into simba_lease values ('billing.m:', 1, null, 1974554119253);
insert into simba_lease values ('books', 1, null, 2011099097234);
insert into simba_lease values ('export', 1, null, 2041353386771);
insert into simba_lease values ('export.p:every_31536000s', 1, null, 2041404644531);
insert into simba_lease values ('export.t:', 3, null, 2043585503403);
insert into simba_lease values ('free', 9007199254740993, null, 1974065162575);
insert into simba_lease values ('held', 9007199254740995, '9cbecb41bace4f0f787a481a558b7b7d', {now});
insert into simba_lease values ('invoices', 2, null, 2098452847459);
insert into simba_lease values ('invoices.p:every_2s', 2, null, 2098524866175);
insert into simba_lease values ('invoices.t:', 1, null, 2099157704702);
insert into simba_lease values ('ledger', 1, null, 2011395775218);
insert into simba_lease values ('ledger.p:every_31536000s_at_1423520s', 1, null, 2011433947431);
insert into simba_lease values ('migrate', 2, null, 2231755872029);
insert into simba_lease values ('moving', 1, null, 2233293454050);
insert into simba_lease values ('moving.p:every_31536000s', 1, null, 2233364473769);
insert into simba_lease values ('moving.t:', 3, null, 2239460518635);
insert into simba_lease values ('nightly', 2, null, 1980814833537);
insert into simba_lease values ('nightly.p:every_10s', 1, null, 1980913758220);
insert into simba_lease values ('nightly.p:every_31536000s', 1, null, 1974876328094);
insert into simba_lease values ('nightly.t:', 3, null, 1980072376912);
insert into simba_lease values ('payroll', 1, null, 1998645646716);
insert into simba_lease values ('payroll.p:every_31536000s', 1, null, 1998742614799);
insert into simba_lease values ('payroll.t:', 7, null, 2006991377638);
insert into simba_lease values ('refunds', 3, null, 2122796532400);
insert into simba_lease values ('refunds.p:every_31449600s', 1, null, 2112226407446);
insert into simba_lease values ('refunds.p:every_31536000s', 1, null, 2101613113738);
insert into simba_lease values ('refunds.p:every_5s', 1, null, 2122820199428);
insert into simba_lease values ('refunds.t:', 4, null, 2139025704829);
insert into simba_lease values ('report', 1, null, 1991898511605);
insert into simba_lease values ('report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 1, null, 1991946681344);
insert into simba_lease values ('report.t:', 3, null, 1997145087600);
insert into simba_lease values ('retired', 1, null, 1997861783392);
insert into simba_lease values ('retired.p:every_31536000s', 1, null, 1997893898227);
insert into simba_lease values ('seasonal', 1, null, 2032320114835);
insert into simba_lease values ('seasonal.p:every_10s', 1, null, 2032377062145);
insert into simba_lease values ('shards.0', 2, null, 2232692615068);
insert into simba_lease values ('shards.1', 2, null, 2232856439599);
insert into simba_lease values ('shards.m:', 2, null, 2232327054226);
insert into simba_lease values ('shards.m:1.0', 1, null, 2232096281118);
insert into simba_lease values ('shards.m:2.0', 1, null, 2232533096009);
insert into simba_lease values ('simba.candidate:1', 1, null, 2235464997310);
insert into simba_lease values ('simba.candidate:2', 1, null, 2233884321895);
insert into simba_lease values ('simba.candidate:3', 2, null, 2242220980936);
insert into simba_lease values ('simba.candidate:5', 1, '1e592bf0f3a49fc0b09ec5d92e9f8879', {now});
insert into simba_lease values ('simba.node:1', 9, '9cbecb41bace4f0f787a481a558b7b7d', {now});
insert into simba_lease values ('simba.node:2', 6, null, 2232516491355);
insert into simba_lease values ('simba.node:3', 6, '1e592bf0f3a49fc0b09ec5d92e9f8879', {now});
insert into simba_lease values ('simba.node:4', 6, null, 2232078337832);
insert into simba_lease values ('simba.node:5', 1, '75ad1eec8dbe6e7873ba16ecb0cd0b28', {now});
insert into simba_lease values ('skewed', 2, null, 2221369018090);
insert into simba_lease values ('skewed.p:every_5s', 2, null, 2221384222021);
insert into simba_lease values ('staging/free', 1, null, 1974350508512);
insert into simba_lease values ('taxes', 3, null, 2188534649513);
insert into simba_lease values ('taxes.p:every_31363200s', 1, null, 2167297236395);
insert into simba_lease values ('taxes.p:every_31449600s', 1, null, 2177932273878);
insert into simba_lease values ('taxes.p:every_31536000s_at_1423664s', 1, null, 2188548537320);
insert into simba_lease values ('transfers', 2, null, 2208994492881);
insert into simba_lease values ('transfers.p:every_5s', 2, null, 2209024942349);
insert into simba_lease values ('transfers.t:', 1, null, 2211159096138);
insert into simba_lease values ('~account', 9007199254740995, null, 0);
insert into simba_lease values ('~account=ada@example.com', 9007199254740995, '84fe67fa33dbfc6122242c524aad79b4', {now});
insert into simba_meta values ('store', '8c3b27bbecd7760ac6dc16f30c2e9b45');
insert into simba_queue values ('held', 1, '75ad1eec8dbe6e7873ba16ecb0cd0b28', null);
insert into simba_queue values ('moving', 1, '1e592bf0f3a49fc0b09ec5d92e9f8879', 2246886030446);
insert into simba_record values ('history', 'nightly', 9, '2 {"plan":{"pattern":"every 10s","since_ms":1798975470224,"installed_ms":1798975470102,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975470178,"node":"old-1","definition":null,"handed_over":{"at_ms":1798975480778,"next_run_ms":1798975490000}},"runs":[{"scheduled_ms":1798975480000,"started_ms":1798975480395,"duration_ms":99,"node":"old-1","token":"2","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798975480000},{"scheduled_ms":1798975480000,"started_ms":1798975480056,"duration_ms":208,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798975469400,"started_ms":1798975469321,"duration_ms":76,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975469397,"failing_since_ms":1798975480000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}');
insert into simba_record values ('history', 'report', 3, '1 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798975481295,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975481265,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798975486400,"started_ms":1798975486368,"duration_ms":77,"node":"vm","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975486445,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('pause', 'report', 1, '0 {"since_ms":1798975486854,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}');
insert into simba_record values ('history', 'retired', 2, '1 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1"}');
insert into simba_record values ('alert', 'retired', 1, '0 {"condition":"healthy","since_ms":0,"position":{"token":2,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('backfill', 'payroll', 3, '0 [[{"id":16952429382494708260,"scheduled_ms":1580439600000},{"ended":0}]]');
insert into simba_record values ('cancel', 'payroll', 1, '0 {"token":"1","scheduled_ms":1798975492400,"started_ms":1798975492272,"by":"vm","manual":true}');
insert into simba_record values ('history', 'payroll', 7, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798975488080,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975488010,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798975496400,"started_ms":1798975496233,"duration_ms":45,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975496400},{"scheduled_ms":1798975492400,"started_ms":1798975492272,"duration_ms":2065,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798975490186,"duration_ms":69,"node":"old-1","token":"1","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975490255,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}');
insert into simba_record values ('warnings', 'payroll', 1, '0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798975496377}]');
insert into simba_record values ('alert', 'payroll', 3, '0 {"condition":"failing","since_ms":1798975496325,"position":{"token":1,"started_ms":1798975496233,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798975496400,"started_ms":1798975496233,"duration_ms":45,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798975496233,"stage":1},"covers_ms":1798975496233,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('history', 'audit', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798975497402,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975497329,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798975499400,"started_ms":1798975499605,"duration_ms":36,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975499400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('alert', 'audit', 2, '0 {"condition":"failing","since_ms":1798975499648,"position":{"token":1,"started_ms":1798975499605,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798975499400,"started_ms":1798975499605,"duration_ms":36,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798975499605,"stage":1},"covers_ms":1798975499605,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798975499400,"started_ms":1798975499605,"duration_ms":36,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798975499605,"stage":1},"covers_ms":1798975499605,"is_final_failure":false}]}');
insert into simba_record values ('warnings', 'audit', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798975499853}]');
insert into simba_record values ('history', 'ledger', 4, '1 {"plan":{"pattern":"every 31536000s at 1423520s","since_ms":1798975500770,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798975500757,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798975521362,"next_run_ms":1798975520000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798975521362}');
insert into simba_record values ('history', 'seasonal', 4, '1 {"plan":{"pattern":"every 10s","since_ms":1798975521709,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975521686,"node":"old-1","definition":"7207","switched_off_ms":1798975530289,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798975530000,"started_ms":1798975530009,"duration_ms":64,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975530073,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}');
insert into simba_record values ('history', 'export', 3, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798975530745,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798975530697,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798975532400,"started_ms":1798975532851,"duration_ms":51,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975532400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}');
insert into simba_record values ('warnings', 'export', 1, '0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798975533033}]');
insert into simba_record values ('alert', 'export', 3, '0 {"condition":"failing","since_ms":1798975532921,"position":{"token":1,"started_ms":1798975532851,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798975532400,"started_ms":1798975532851,"duration_ms":51,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1,"started_ms":1798975532851,"stage":1},"covers_ms":1798975532851,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}');
insert into simba_record values ('backfill', 'invoices', 3, '0 [[{"id":2580938484513737343,"scheduled_ms":1798975560000},{"ended":0}]]');
insert into simba_record values ('history', 'invoices', 52, '2 {"plan":{"pattern":"every 2s","since_ms":1798975533553,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798975587822,"node":"old-1","definition":null,"handed_over":{"at_ms":1798975590115,"next_run_ms":1798975592000},"gave_up":"1"},"runs":[{"scheduled_ms":1798975564000,"started_ms":1798975590370,"duration_ms":0,"node":null,"token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798975590000,"started_ms":1798975590027,"duration_ms":80,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798975590000},{"scheduled_ms":1798975560000,"started_ms":1798975589944,"duration_ms":57,"node":"old-1","token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975588000,"started_ms":1798975588045,"duration_ms":86,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975574000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":7,"until_ms":1798975586000},{"scheduled_ms":1798975572000,"started_ms":1798975572017,"duration_ms":253,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798975572000},{"scheduled_ms":1798975570000,"started_ms":1798975570029,"duration_ms":111,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975568000,"started_ms":1798975568035,"duration_ms":94,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975568000},{"scheduled_ms":1798975566000,"started_ms":1798975566011,"duration_ms":64,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975564000,"started_ms":1798975564025,"duration_ms":87,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975564000},{"scheduled_ms":1798975562000,"started_ms":1798975562045,"duration_ms":151,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975560000,"started_ms":1798975560030,"duration_ms":93,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798975560000},{"scheduled_ms":1798975558000,"started_ms":1798975558061,"duration_ms":124,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975556000,"started_ms":1798975556014,"duration_ms":60,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975554000,"started_ms":1798975554017,"duration_ms":137,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975552000,"started_ms":1798975552029,"duration_ms":87,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975550000,"started_ms":1798975550030,"duration_ms":95,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975548000,"started_ms":1798975548057,"duration_ms":171,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975546000,"started_ms":1798975546009,"duration_ms":95,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975544000,"started_ms":1798975544017,"duration_ms":91,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975590370,"failing_since_ms":1798975590000,"failures":1,"served_ms":1798975588131,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798975534000,1798975534033,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798975542000},"unpaid":[{"scheduled_ms":1798975534000,"started_ms":1798975534033,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('pause', 'invoices', 2, '0 ');
insert into simba_record values ('repair', 'refunds', 3, '0 [[{"id":7111594526020806748,"scheduled_ms":1798975615000,"repair":{"started_ms":1798975615003,"cleared":false}},{"ended":0}]]');
insert into simba_record values ('history', 'refunds', 14, '3 {"plan":{"pattern":"every 5s","since_ms":1798975612156,"installed_ms":1798975612107,"token":"3","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975612143,"node":"old-1","definition":null,"handed_over":{"at_ms":1798975628914,"next_run_ms":1798975630000}},"runs":[{"scheduled_ms":1798975628400,"started_ms":1798975628269,"duration_ms":52,"node":"old-1","token":"3","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975615000,"started_ms":1798975626317,"duration_ms":48,"node":"old-1","token":"3","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975625000,"started_ms":1798975625015,"duration_ms":54,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975620000,"started_ms":1798975620009,"duration_ms":96,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975595000},{"scheduled_ms":1798975615000,"started_ms":1798975615003,"duration_ms":51,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975595000},{"scheduled_ms":1798975595000,"started_ms":null,"duration_ms":null,"node":null,"token":"3","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798975610000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798975628321,"failing_since_ms":null,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798975601476],"former_patterns":["every 31449600s","every 31536000s"]}');
insert into simba_record values ('history', 'backup', 58, '4 {"plan":{"pattern":"every 1s","since_ms":1798975629140,"installed_ms":null,"token":"4","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"last=100","latest_only":true,"elected_ms":1798975656126,"node":"old-1","definition":null,"handed_over":{"at_ms":1798975656329,"next_run_ms":1798975655000}},"runs":[{"scheduled_ms":1798975654000,"started_ms":1798975656230,"duration_ms":68,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975653000,"started_ms":1798975656162,"duration_ms":54,"node":"old-1","token":"4","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975652000,"started_ms":1798975652007,"duration_ms":57,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975651000,"started_ms":1798975651010,"duration_ms":68,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975650000,"started_ms":1798975650049,"duration_ms":76,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975649000,"started_ms":1798975649017,"duration_ms":56,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975648000,"started_ms":1798975648033,"duration_ms":84,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975647000,"started_ms":1798975647068,"duration_ms":73,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975646000,"started_ms":1798975646021,"duration_ms":51,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975645000,"started_ms":1798975645028,"duration_ms":61,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975644000,"started_ms":1798975644516,"duration_ms":93,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975643000,"started_ms":1798975644405,"duration_ms":93,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975642000,"started_ms":1798975644301,"duration_ms":72,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975641000,"started_ms":1798975644205,"duration_ms":80,"node":"old-1","token":"3","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975640000,"started_ms":1798975640021,"duration_ms":71,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975639000,"started_ms":1798975639013,"duration_ms":83,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975638000,"started_ms":1798975638482,"duration_ms":62,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975637000,"started_ms":1798975638398,"duration_ms":71,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975636000,"started_ms":1798975638270,"duration_ms":104,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975635000,"started_ms":1798975638144,"duration_ms":84,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798975632000},{"scheduled_ms":1798975631000,"started_ms":1798975631004,"duration_ms":23,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975631027,"failing_since_ms":1798975632000,"failures":23,"retired":null,"wait_passed_on_ms":1798975656329,"archive":{"entries":[["failed",1798975634000,1798975634021,false],["failed",1798975633000,1798975633041,false],["failed",1798975632000,1798975632021,false],["failed",1798975630000,1798975630009,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798975631000},"unpaid":[{"scheduled_ms":1798975634000,"started_ms":1798975634021,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798975633000,"started_ms":1798975633041,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798975632000,"started_ms":1798975632021,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798975630000,"started_ms":1798975630009,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}');
insert into simba_record values ('history', 'taxes', 3, '3 {"plan":{"pattern":"every 31536000s at 1423664s","since_ms":1798975677886,"installed_ms":1798975677854,"token":"3","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975677879,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798975664000,"started_ms":null,"duration_ms":null,"node":null,"token":"3","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":1,"uncertain":true,"lost_days":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":null,"failing_since_ms":1798975664000,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798975667206],"former_patterns":["every 31449600s","every 31363200s"]}');
insert into simba_record values ('repair', 'transfers', 3, '0 [[{"id":16584244984023626600,"scheduled_ms":1798975680000,"repair":{"started_ms":1798975680017,"cleared":false,"unrecorded":true}},{"ended":0}]]');
insert into simba_record values ('history', 'transfers', 10, '2 {"plan":{"pattern":"every 5s","since_ms":1798975678397,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798975698342,"node":"old-1","definition":null,"handed_over":{"at_ms":1798975705728,"next_run_ms":1798975710000},"gave_up":"1"},"runs":[{"scheduled_ms":1798975680000,"started_ms":1798975705553,"duration_ms":44,"node":"old-1","token":"2","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975705000,"started_ms":1798975705025,"duration_ms":88,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975700000,"started_ms":1798975700013,"duration_ms":68,"node":"old-1","token":"2","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798975685000,"started_ms":null,"duration_ms":null,"node":null,"token":"2","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":3,"until_ms":1798975695000},{"scheduled_ms":1798975680000,"started_ms":1798975680017,"duration_ms":null,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","missed":0,"given_up":true,"spell_ms":1798975680000}],"last_success_ms":1798975705597,"failing_since_ms":null,"failures":0,"served_ms":1798975705113,"retired":null}');
insert into simba_record values ('history', 'skewed', 5, '2 {"plan":{"pattern":"every 5s","since_ms":1798976306020,"installed_ms":null,"token":"2","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975710712,"node":"old-1","definition":null,"held_up_since_ms":1798975715000},"runs":[{"scheduled_ms":1798976310000,"started_ms":1798976310013,"duration_ms":97,"node":"old-1","token":"1","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976310110,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('once', '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988', 2, '1 {"at_ms":1798975720997,"key":"v1","lease":"migrate","node":"vm","state":"done"}');
insert into simba_record values ('once', 'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc', 1, '2 {"at_ms":1798975721098,"key":"v2","lease":"migrate","node":"vm","state":"started"}');
insert into simba_record values ('floor', 'shards.m:', 1, '0 2 2 1');
insert into simba_record values ('placement', 'simba.candidate:2', 1, '1 offer,1,false,false moving
');
insert into simba_record values ('placement', 'simba.candidate:1', 1, '1 offer,1,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:5', 1, '1 offer,10,false,true moving
');
insert into simba_record values ('placement', 'simba.candidate:3', 2, '2 offer,1,false,true moving
move,1e592bf0f3a49fc0b09ec5d92e9f8879 moving
');
insert into simba_record values ('history', 'moving', 4, '1 {"plan":{"pattern":"every 31536000s","since_ms":1798975722709,"installed_ms":null,"token":"1","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798975722640,"node":"old-5","definition":null,"moved":{"at_ms":1798975736089,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798975725400,"started_ms":1798975725823,"duration_ms":2946,"node":"old-5","token":"1","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975728769,"failing_since_ms":null,"failures":0,"retired":null}');
insert into simba_record values ('address', 'held', 1, '9007199254740995 http://old-1.example');
insert into simba_session values ('1e592bf0f3a49fc0b09ec5d92e9f8879', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 4, 'old-6', 13285, '0.1.8+records.cancel.repair.owed', 'vm');
insert into simba_session values ('2169ced10e068f18d285f00a4b2972a9', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 3, 'old-4', 13814, '0.1.8+records.cancel.repair.owed', 'vm');
insert into simba_session values ('75ad1eec8dbe6e7873ba16ecb0cd0b28', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-2', 13887, '0.1.8+records.cancel.repair.owed', 'vm');
insert into simba_session values ('84fe67fa33dbfc6122242c524aad79b4', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 1, 'old-3', 13786, '0.1.8+records.cancel.repair.owed', 'vm');
insert into simba_session values ('9cbecb41bace4f0f787a481a558b7b7d', '{boot}', {now} + 3600000000000, {now}, 3600000000000, 2, 'old-1', 13844, '0.1.8+records.cancel.repair.owed', 'vm');
