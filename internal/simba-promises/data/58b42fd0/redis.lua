-- The keys that the command of commit 58b42fd0 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:audit', 'at', '1798823128404', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:audit.p:every_31536000s', 'at', '58943836046551', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:audit.t:', 'at', '3683989760007', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:export', 'at', '1798823175404', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:export.p:every_31536000s', 'at', '58943837619415', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:export.t:', 'at', '3683989858311', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:invoices', 'at', '1798823256000', 'tok', '1798823022464817', 'done', '0')
redis.call('HSET', 'simba:f:invoices.p:every_2s', 'at', '58943840005323', 'tok', '1798823022464817', 'done', '0')
redis.call('HSET', 'simba:f:invoices.t:', 'at', '3683990013955', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:ledger', 'at', '1798823134658', 'tok', '1798823022464816', 'done', '1')
redis.call('HSET', 'simba:f:ledger.p:every_31536000s_at_1271153s', 'at', '58943836472535', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798823348401', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58943843255511', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3683990208516', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798823040004', 'tok', '1798823022464817', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58943833287883', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58943832900823', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3683989565444', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798823113404', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58943834834135', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3683989731335', 'tok', '1798823022464822', 'done', '0')
redis.call('HSET', 'simba:f:refunds', 'at', '1798823322401', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31449600s', 'at', '58943841184971', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31536000s', 'at', '58943840765143', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_5s', 'at', '58943841566854', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:refunds.t:', 'at', '3683990159364', 'tok', '1798823022464819', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798823060401', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58943833654487', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683989618692', 'tok', '1798823022464818', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798823071872', 'tok', '1798823022464816', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58943834408151', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:seasonal', 'at', '1798823160001', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:seasonal.p:every_10s', 'at', '58943837291735', 'tok', '1798823022464816', 'done', '0')
redis.call('HSET', 'simba:f:shards.m:', 'at', '2097154', 'tok', '1798823022464817', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '~account=ada@example.com', '5d2dbc7de79727bacb996993b5f11e44 9007199254740995',
  '=sweep', '00000000000000000000000000000000000000000000000001798823376371724',
  '~account', '00000000000000000000000000000000 9007199254740995')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:0',
  0, 'audit',
  0, 'audit.p:every_31536000s',
  0, 'audit.t:',
  0, 'billing.m:',
  0, 'books',
  0, 'export',
  0, 'export.p:every_31536000s',
  0, 'export.t:',
  0, 'free',
  0, 'held',
  0, 'invoices',
  0, 'invoices.p:every_2s',
  0, 'invoices.t:',
  0, 'ledger',
  0, 'ledger.p:every_31536000s_at_1271153s',
  0, 'moving',
  0, 'moving.p:every_31536000s',
  0, 'moving.t:',
  0, 'nightly',
  0, 'nightly.p:every_10s',
  0, 'nightly.p:every_31536000s',
  0, 'nightly.t:',
  0, 'payroll',
  0, 'payroll.p:every_31536000s',
  0, 'payroll.t:',
  0, 'refunds',
  0, 'refunds.p:every_31449600s',
  0, 'refunds.p:every_31536000s',
  0, 'refunds.p:every_5s',
  0, 'refunds.t:',
  0, 'report',
  0, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  0, 'report.t:',
  0, 'retired',
  0, 'retired.p:every_31536000s',
  0, 'seasonal',
  0, 'seasonal.p:every_10s',
  0, 'shards.0',
  0, 'shards.1',
  0, 'shards.m:',
  0, 'shards.m:1.0',
  0, 'shards.m:2.0',
  0, 'simba.candidate:1',
  0, 'simba.candidate:3',
  0, 'simba.candidate:4',
  0, 'simba.candidate:5',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:5',
  0, 'simba.node:6')
redis.call('HSET', 'simba:q:held',
  'swept', '1798823376',
  '1', '0acae7710dfbe71ff0be06764edf4fa6 34f89c986d1069df7a4255d51a019315',
  'last', '1',
  '0acae7710dfbe71ff0be06764edf4fa6', '1',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving',
  'last', '1',
  'turn', 'e7056cd7a1270c77af6933c64cdd1bf1 1798823362141120',
  'first', '1',
  'swept', '1798823354')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert',
  'audit', '2 0 {"condition":"failing","since_ms":1798823128955,"position":{"token":1798823022464816,"started_ms":1798823128119,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798823128400,"started_ms":1798823128119,"duration_ms":835,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798823022464816,"started_ms":1798823128119,"stage":1},"covers_ms":1798823128119,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798823128400,"started_ms":1798823128119,"duration_ms":835,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798823022464816,"started_ms":1798823128119,"stage":1},"covers_ms":1798823128119,"is_final_failure":false}]}',
  'payroll', '3 0 {"condition":"failing","since_ms":1798823114193,"position":{"token":1798823022464816,"started_ms":1798823113108,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798823113400,"started_ms":1798823113108,"duration_ms":994,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798823022464816,"started_ms":1798823113108,"stage":1},"covers_ms":1798823113108,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}',
  'retired', '1 0 {"condition":"healthy","since_ms":0,"position":{"token":1798823022464817,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}',
  'export', '3 0 {"condition":"failing","since_ms":1798823176564,"position":{"token":1798823022464816,"started_ms":1798823175814,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798823175400,"started_ms":1798823175814,"duration_ms":730,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798823022464816,"started_ms":1798823175814,"stage":1},"covers_ms":1798823175814,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'audit', 0, 'export', 0, 'payroll', 0, 'retired')
redis.call('HSET', 'simba:r:backfill',
  'invoices', '3 0 [[{"id":7446678672878742922,"scheduled_ms":1798823210000},{"ended":0}]]',
  'payroll', '3 0 [[{"id":16242464725465574280,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'invoices', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798823022464816","scheduled_ms":1798823100400,"started_ms":1798823100313,"by":"vm","manual":true}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:floor', 'shards.m:', '1 0 2 2 1798823022464816')
redis.call('ZADD', 'simba:r:floor:n', 0, 'shards.m:')
redis.call('HSET', 'simba:r:history',
  'report', '3 1798823022464816 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798823048906,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823048125,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798823060400,"started_ms":1798823060168,"duration_ms":1296,"node":"vm","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823061464,"failing_since_ms":null,"failures":0,"retired":null}',
  'seasonal', '4 1798823022464816 {"plan":{"pattern":"every 10s","since_ms":1798823159909,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823159585,"node":"old-1","definition":"7207","switched_off_ms":1798823164227,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798823160000,"started_ms":1798823160218,"duration_ms":1025,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823161243,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}',
  'ledger', '4 1798823022464816 {"plan":{"pattern":"every 31536000s at 1271153s","since_ms":1798823134402,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798823134211,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798823156815,"next_run_ms":1798823153000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798823156815}',
  'invoices', '61 1798823022464817 {"plan":{"pattern":"every 2s","since_ms":1798823183950,"installed_ms":null,"token":"1798823022464817","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798823241961,"node":"old-1","definition":null,"handed_over":{"at_ms":1798823257642,"next_run_ms":1798823258000},"gave_up":"1798823022464816"},"runs":[{"scheduled_ms":1798823214000,"started_ms":1798823261065,"duration_ms":0,"node":null,"token":"1798823022464817","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798823256000,"started_ms":1798823256430,"duration_ms":1135,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798823252000},{"scheduled_ms":1798823210000,"started_ms":1798823253349,"duration_ms":2111,"node":"old-1","token":"1798823022464817","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823252000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":2,"until_ms":1798823254000},{"scheduled_ms":1798823250000,"started_ms":1798823250481,"duration_ms":1585,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823248000,"started_ms":1798823248278,"duration_ms":1708,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823246000,"started_ms":1798823246163,"duration_ms":1623,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823244000,"started_ms":1798823244090,"duration_ms":996,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823242000,"started_ms":1798823242568,"duration_ms":807,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823224000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798823022464817","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":9,"until_ms":1798823240000},{"scheduled_ms":1798823222000,"started_ms":1798823222119,"duration_ms":1090,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798823222000},{"scheduled_ms":1798823220000,"started_ms":1798823220078,"duration_ms":832,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823218000,"started_ms":1798823218028,"duration_ms":652,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823218000},{"scheduled_ms":1798823216000,"started_ms":1798823216165,"duration_ms":731,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823214000,"started_ms":1798823214124,"duration_ms":1325,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823214000},{"scheduled_ms":1798823212000,"started_ms":1798823212240,"duration_ms":1362,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823210000,"started_ms":1798823210141,"duration_ms":1379,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823210000},{"scheduled_ms":1798823208000,"started_ms":1798823208208,"duration_ms":1080,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823206000,"started_ms":1798823206116,"duration_ms":1012,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823204000,"started_ms":1798823204094,"duration_ms":1311,"node":"old-1","token":"1798823022464816","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823261065,"failing_since_ms":1798823252000,"failures":1,"served_ms":1798823252066,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798823184000,1798823184097,false]],"cut_ms":null,"cleared_ms":null},"unpaid":[{"scheduled_ms":1798823184000,"started_ms":1798823184097,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'nightly', '9 1798823022464817 {"plan":{"pattern":"every 10s","since_ms":1798823037483,"installed_ms":1798823036770,"token":"1798823022464817","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823036973,"node":"old-1","definition":null,"handed_over":{"at_ms":1798823043977,"next_run_ms":1798823050000}},"runs":[{"scheduled_ms":1798823040000,"started_ms":1798823042036,"duration_ms":1378,"node":"old-1","token":"1798823022464817","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798823040000},{"scheduled_ms":1798823040000,"started_ms":1798823040283,"duration_ms":1331,"node":"old-1","token":"1798823022464817","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798823031400,"started_ms":1798823031589,"duration_ms":817,"node":"vm","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823032406,"failing_since_ms":1798823040000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}',
  'payroll', '7 1798823022464816 {"plan":{"pattern":"every 31536000s","since_ms":1798823084604,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823084257,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798823113400,"started_ms":1798823113108,"duration_ms":994,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823113400},{"scheduled_ms":1798823100400,"started_ms":1798823100313,"duration_ms":6241,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798823093636,"duration_ms":1167,"node":"old-1","token":"1798823022464816","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823094803,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}',
  'retired', '2 1798823022464816 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798823022464816"}',
  'export', '3 1798823022464816 {"plan":{"pattern":"every 31536000s","since_ms":1798823168976,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798823168713,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798823175400,"started_ms":1798823175814,"duration_ms":730,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823175400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'refunds', '22 1798823022464818 {"plan":{"pattern":"every 5s","since_ms":1798823289997,"installed_ms":1798823289742,"token":"1798823022464818","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823289849,"node":"old-1","definition":null,"handed_over":{"at_ms":1798823324244,"next_run_ms":1798823325000}},"runs":[{"scheduled_ms":1798823322400,"started_ms":1798823322686,"duration_ms":946,"node":"old-1","token":"1798823022464818","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823320000,"started_ms":1798823320078,"duration_ms":1541,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823315000,"started_ms":1798823315252,"duration_ms":2202,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823290000,"started_ms":1798823312489,"duration_ms":924,"node":"old-1","token":"1798823022464818","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823310000,"started_ms":1798823310115,"duration_ms":965,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823305000,"started_ms":1798823305108,"duration_ms":1508,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823300000,"started_ms":1798823300033,"duration_ms":1176,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798823295000,"started_ms":1798823295123,"duration_ms":1328,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798823270000},{"scheduled_ms":1798823290000,"started_ms":1798823290111,"duration_ms":519,"node":"old-1","token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798823270000},{"scheduled_ms":1798823270000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798823022464818","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798823285000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798823323632,"failing_since_ms":null,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798823278277],"former_patterns":["every 31449600s","every 31536000s"]}',
  'audit', '3 1798823022464816 {"plan":{"pattern":"every 31536000s","since_ms":1798823121521,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823121234,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798823128400,"started_ms":1798823128119,"duration_ms":835,"node":"old-1","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798823128400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'moving', '4 1798823022464816 {"plan":{"pattern":"every 31536000s","since_ms":1798823341599,"installed_ms":null,"token":"1798823022464816","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798823341593,"node":"old-5","definition":null,"moved":{"at_ms":1798823361669,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798823348400,"started_ms":1798823348177,"duration_ms":7460,"node":"old-5","token":"1798823022464816","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798823355637,"failing_since_ms":null,"failures":0,"retired":null}')
redis.call('ZADD', 'simba:r:history:n',
  0, 'audit',
  0, 'export',
  0, 'invoices',
  0, 'ledger',
  0, 'moving',
  0, 'nightly',
  0, 'payroll',
  0, 'refunds',
  0, 'report',
  0, 'retired',
  0, 'seasonal')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798823066702,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}',
  'invoices', '2 0 ')
redis.call('ZADD', 'simba:r:pause:n', 0, 'invoices', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:4', '1 1798823022464816 offer,1,false,false moving\n',
  'simba.candidate:3', '2 1798823022464817 offer,1,false,true moving\nmove,e7056cd7a1270c77af6933c64cdd1bf1 moving\n',
  'simba.candidate:1', '1 1798823022464816 offer,1,false,true moving\n',
  'simba.candidate:5', '1 1798823022464816 offer,10,false,true moving\n')
redis.call('ZADD', 'simba:r:placement:n', 0, 'simba.candidate:1', 0, 'simba.candidate:3', 0, 'simba.candidate:4', 0, 'simba.candidate:5')
redis.call('HSET', 'simba:r:repair',
  'refunds', '3 0 [[{"id":11410669618553492791,"scheduled_ms":1798823290000,"repair":{"started_ms":1798823290111,"cleared":false}},{"ended":0}]]')
redis.call('ZADD', 'simba:r:repair:n', 0, 'refunds')
redis.call('HSET', 'simba:r:warnings',
  'audit', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798823130115}]',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798823115152}]',
  'export', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798823178657}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'audit', 0, 'export', 0, 'payroll')
redis.call('HSET', 'simba:s:0acae7710dfbe71ff0be06764edf4fa6',
  'ren', '{now}',
  'client', '0.1.6+records.cancel.repair.owed',
  'seen', '1798823012229530 1798823376268724 0',
  'pid', '23448',
  'life', '{until}00000036000000001',
  'node', 'old-2',
  '=simba.node:6 1798823022464816', '{now}',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:0acae7710dfbe71ff0be06764edf4fa6', 3660000)
redis.call('HSET', 'simba:s:22c8e6d830a6d09f36ae88ced1cb7d99',
  'ren', '{now}',
  'client', '0.1.6+records.cancel.repair.owed',
  '=api.s:0 1798823022464816', '{now}',
  'seen', '1798823012229530 1798823368446966 0',
  'pid', '22774',
  'life', '{until}00000036000000002',
  'node', 'old-4',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:22c8e6d830a6d09f36ae88ced1cb7d99', 3660000)
redis.call('HSET', 'simba:s:5d2dbc7de79727bacb996993b5f11e44',
  'ren', '{now}',
  'client', '0.1.6+records.cancel.repair.owed',
  'seen', '1798823012229530 1798823366510718 0',
  'pid', '22705',
  'life', '{until}00000036000000001',
  'node', 'old-3',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:5d2dbc7de79727bacb996993b5f11e44', 3660000)
redis.call('HSET', 'simba:s:dd44100241e75d4bc12461d01daf3219',
  'node', 'old-1',
  'life', '{until}00000036000000002',
  '=simba.node:5 1798823022464816', '{now}',
  'ren', '{now}',
  '=held 9007199254740995', '{now}',
  'client', '0.1.6+records.cancel.repair.owed',
  'seen', '1798823012229530 1798823371555971 0',
  'pid', '22931',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:dd44100241e75d4bc12461d01daf3219', 3660000)
redis.call('HSET', 'simba:s:e7056cd7a1270c77af6933c64cdd1bf1',
  '=simba.candidate:5 1798823022464816', '{now}',
  'node', 'old-6',
  'life', '{until}00000036000000003',
  'ren', '{now}',
  'client', '0.1.6+records.cancel.repair.owed',
  'seen', '1798823012229530 1798823350964274 0',
  'pid', '21876',
  '=simba.node:2 1798823022464821', '{now}',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:e7056cd7a1270c77af6933c64cdd1bf1', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '7ea4d88c84037a5012598989ec03a156',
  '', '1798823014837600',
  'free', 'e2c2b5cc5ce0d3daeba78d802e2fc444 1')
redis.call('HSET', 'simba:terms',
  '=store', '0554c8a870e21137f51358c13795b97b',
  'free', 'f1f2a40566f7c6d95277fe94d493e65f 9007199254740993',
  'held', 'dd44100241e75d4bc12461d01daf3219 9007199254740995',
  '', '1798823012229530',
  'billing.m:', '152c4f43e4d84ccf43b41b443c343f34 1',
  '=forgotten', '1798823022464815',
  'nightly', '965da2da5e96c5b8818494d4d9553580 1798823022464817',
  'simba.node:2', 'e7056cd7a1270c77af6933c64cdd1bf1 1798823022464821',
  'nightly.p:every_31536000s', '29a7507032326cfb3b2ef4117a191810 1798823022464816',
  'nightly.t:', '29a7507032326cfb3b2ef4117a191810 1798823022464818',
  'simba.node:4', '2d355ba77ed4d4112efb2dee78df97ae 1798823022464818',
  'nightly.p:every_10s', '965da2da5e96c5b8818494d4d9553580 1798823022464816',
  'report', '280b04029a73360105ddc9e6282f3b23 1798823022464816',
  'simba.node:1', '1869844a7b31107a8e6c7c29e321b70f 1798823022464819',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '280b04029a73360105ddc9e6282f3b23 1798823022464816',
  'report.t:', '280b04029a73360105ddc9e6282f3b23 1798823022464818',
  'retired', 'c2374187f1395332295f68ccd4d4e5c7 1798823022464816',
  'retired.p:every_31536000s', 'c2374187f1395332295f68ccd4d4e5c7 1798823022464816',
  'payroll', '2458ce3e9822083f8f64ddbe1c32d1fe 1798823022464816',
  'simba.node:3', 'f8112b409a6713685a677abc073a63b7 1798823022464820',
  'payroll.p:every_31536000s', '2458ce3e9822083f8f64ddbe1c32d1fe 1798823022464816',
  'payroll.t:', '2458ce3e9822083f8f64ddbe1c32d1fe 1798823022464822',
  'audit', 'c79a039a7fd024b930c19ed9a904ccdd 1798823022464816',
  'audit.p:every_31536000s', 'c79a039a7fd024b930c19ed9a904ccdd 1798823022464816',
  'audit.t:', 'c79a039a7fd024b930c19ed9a904ccdd 1798823022464818',
  'books', '84e6f2ee105207ceb4aa956967d41ad4 1798823022464816',
  'ledger', '7ce4c05a8cd859e04b4f27bd49eca070 1798823022464816',
  'ledger.p:every_31536000s_at_1271153s', '7ce4c05a8cd859e04b4f27bd49eca070 1798823022464816',
  'seasonal', '971227ab4e7403c46e7f3eb37bbb9a87 1798823022464816',
  'seasonal.p:every_10s', '971227ab4e7403c46e7f3eb37bbb9a87 1798823022464816',
  'export', '576764721b4b8d883b7c2caecc787da3 1798823022464816',
  'export.p:every_31536000s', '576764721b4b8d883b7c2caecc787da3 1798823022464816',
  'export.t:', '576764721b4b8d883b7c2caecc787da3 1798823022464818',
  'invoices', 'bb73b644d81bf15ae6aec1e4f89c09ed 1798823022464817',
  'invoices.p:every_2s', 'bb73b644d81bf15ae6aec1e4f89c09ed 1798823022464817',
  'invoices.t:', '0db4f1f5934fb7a0b09ce3066aa582b6 1798823022464816',
  'refunds', 'f9d5e51a381abb631943973787e39694 1798823022464818',
  'refunds.p:every_31536000s', 'f8112b409a6713685a677abc073a63b7 1798823022464816',
  'refunds.p:every_31449600s', '2d355ba77ed4d4112efb2dee78df97ae 1798823022464816',
  'refunds.p:every_5s', 'f9d5e51a381abb631943973787e39694 1798823022464816',
  'refunds.t:', 'f9d5e51a381abb631943973787e39694 1798823022464819',
  'shards.m:', 'ad7788d3c4716d5fd38973dd487b937f 1798823022464817',
  'shards.m:1.0', '61e17ad1e8a7e14ee189b4fe994b3645 1798823022464816',
  'shards.0', 'd0b46e4277bb78ad8190387289f84582 1798823022464817',
  'shards.m:2.0', 'd0b46e4277bb78ad8190387289f84582 1798823022464816',
  'shards.1', 'd0b46e4277bb78ad8190387289f84582 1798823022464817',
  'moving', '1869844a7b31107a8e6c7c29e321b70f 1798823022464816',
  'moving.p:every_31536000s', '1869844a7b31107a8e6c7c29e321b70f 1798823022464816',
  'simba.candidate:4', '1869844a7b31107a8e6c7c29e321b70f 1798823022464816',
  'moving.t:', '1869844a7b31107a8e6c7c29e321b70f 1798823022464818',
  'simba.candidate:1', '1869844a7b31107a8e6c7c29e321b70f 1798823022464816',
  'simba.candidate:3', '1869844a7b31107a8e6c7c29e321b70f 1798823022464817',
  'simba.candidate:5', 'e7056cd7a1270c77af6933c64cdd1bf1 1798823022464816',
  '=keyed', '1',
  'api.s:', '22c8e6d830a6d09f36ae88ced1cb7d99 1798823022464816',
  'api.s:0', '22c8e6d830a6d09f36ae88ced1cb7d99 1798823022464816',
  'simba.node:5', 'dd44100241e75d4bc12461d01daf3219 1798823022464816',
  'simba.node:6', '0acae7710dfbe71ff0be06764edf4fa6 1798823022464816')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
