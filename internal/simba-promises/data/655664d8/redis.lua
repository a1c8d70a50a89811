-- The keys that the command of commit 655664d8 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:audit', 'at', '1798753031404', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:audit.p:every_31536000s', 'at', '58941539176673', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:audit.t:', 'at', '3683846203399', 'tok', '1798752978329900', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:export', 'at', '1798753082404', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:export.p:every_31536000s', 'at', '58941540782305', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:export.t:', 'at', '3683846307847', 'tok', '1798752978329900', 'done', '0')
redis.call('HSET', 'simba:f:invoices', 'at', '1798753148001', 'tok', '1798752978329899', 'done', '0')
redis.call('HSET', 'simba:f:invoices.p:every_2s', 'at', '58941543020525', 'tok', '1798752978329899', 'done', '0')
redis.call('HSET', 'simba:f:invoices.t:', 'at', '3683846440963', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:ledger', 'at', '1798753039641', 'tok', '1798752978329898', 'done', '1')
redis.call('HSET', 'simba:f:ledger.p:every_31536000s_at_1201056s',
  'at', '58941539602657',
  'tok', '1798752978329898',
  'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798753170401', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58941543698657', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3683846490116', 'tok', '1798752978329900', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798752990004', 'tok', '1798752978329899', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58941537810413', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58941537603809', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3683846100996', 'tok', '1798752978329900', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798753021404', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58941538521313', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3683846184967', 'tok', '1798752978329904', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798752998401', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  'at', '58941538095329',
  'tok', '1798752978329898',
  'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683846131716', 'tok', '1798752978329900', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798753001615', 'tok', '1798752978329898', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58941538357473', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:seasonal', 'at', '1798753070001', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:seasonal.p:every_10s', 'at', '58941540290785', 'tok', '1798752978329898', 'done', '0')
redis.call('HSET', 'simba:f:shards.m:', 'at', '2097154', 'tok', '1798752978329899', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '~account=ada@example.com', '8b150d7a5ed486d39c190c5b146edf5e 9007199254740995',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '=sweep', '00000000000000000000000000000000000000000000000001798753197132128')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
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
  0, 'ledger.p:every_31536000s_at_1201056s',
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
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:7',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:5',
  0, 'simba.node:6')
redis.call('HSET', 'simba:q:held',
  'swept', '1798753197',
  '779be969e63732988ea7ca8982c6c93d', '1',
  'last', '1',
  '1', '779be969e63732988ea7ca8982c6c93d f58f66d759be92e252af4e410d8ffc2d',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving',
  'first', '1',
  'last', '1',
  'turn', '8f37ce89fbf469faeb929df9dbab9a5f 1798753181254151',
  'swept', '1798753175')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert',
  'export', '3 0 {"condition":"failing","since_ms":1798753083389,"position":{"token":1798752978329898,"started_ms":1798753082694,"stage":1},"covers_ms":1798753082694,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798753082400,"started_ms":1798753082694,"duration_ms":537,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798752978329898,"started_ms":1798753082694,"stage":1},"covers_ms":1798753082694,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}',
  'retired', '1 0 {"condition":"healthy","since_ms":0,"position":{"token":1798752978329899,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}',
  'audit', '2 0 {"condition":"failing","since_ms":1798753031997,"position":{"token":1798752978329898,"started_ms":1798753031094,"stage":1},"covers_ms":1798753031094,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798753031400,"started_ms":1798753031094,"duration_ms":860,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798752978329898,"started_ms":1798753031094,"stage":1},"covers_ms":1798753031094,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798753031400,"started_ms":1798753031094,"duration_ms":860,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798752978329898,"started_ms":1798753031094,"stage":1},"covers_ms":1798753031094,"is_final_failure":false}]}',
  'payroll', '3 0 {"condition":"failing","since_ms":1798753022113,"position":{"token":1798752978329898,"started_ms":1798753021377,"stage":1},"covers_ms":1798753021377,"is_lost":true,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798753021400,"started_ms":1798753021377,"duration_ms":617,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798752978329898,"started_ms":1798753021377,"stage":1},"covers_ms":1798753021377,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'audit', 0, 'export', 0, 'payroll', 0, 'retired')
redis.call('HSET', 'simba:r:backfill',
  'invoices', '3 0 [[{"id":4304703878530153813,"scheduled_ms":1798753114000},{"ended":0}]]',
  'payroll', '3 0 [[{"id":15131249496042000342,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'invoices', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798752978329898","scheduled_ms":1798753012400,"started_ms":1798753012989,"by":"vm","manual":true}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:floor', 'shards.m:', '1 0 2 2 1798752978329898')
redis.call('ZADD', 'simba:r:floor:n', 0, 'shards.m:')
redis.call('HSET', 'simba:r:history',
  'ledger', '4 1798752978329898 {"plan":{"pattern":"every 31536000s at 1201056s","since_ms":1798753039641,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798753039330,"node":"old-1","definition":null,"handed_over":{"at_ms":1798753058524,"next_run_ms":1798753056000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798753058524}',
  'report', '3 1798752978329898 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798752993065,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752992963,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798752998400,"started_ms":1798752998241,"duration_ms":371,"node":"vm","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798752998612,"failing_since_ms":null,"failures":0,"retired":null}',
  'seasonal', '4 1798752978329898 {"plan":{"pattern":"every 10s","since_ms":1798753060677,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753060390,"node":"old-1","definition":"7207","switched_off_ms":1798753071157},"runs":[{"scheduled_ms":1798753070000,"started_ms":1798753070096,"duration_ms":545,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753070641,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}',
  'export', '3 1798752978329898 {"plan":{"pattern":"every 31536000s","since_ms":1798753075897,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798753075713,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798753082400,"started_ms":1798753082694,"duration_ms":537,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'retired', '2 1798752978329898 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798752978329898"}',
  'invoices', '54 1798752978329899 {"plan":{"pattern":"every 2s","since_ms":1798753087769,"installed_ms":null,"token":"1798752978329899","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798753143167,"node":"old-1","definition":null,"handed_over":{"at_ms":1798753148921,"next_run_ms":1798753150000},"gave_up":"1798752978329898"},"runs":[{"scheduled_ms":1798753118000,"started_ms":1798753150454,"duration_ms":0,"node":null,"token":"1798752978329899","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798753148000,"started_ms":1798753148209,"duration_ms":505,"node":"old-1","token":"1798752978329899","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753114000,"started_ms":1798753147633,"duration_ms":341,"node":"old-1","token":"1798752978329899","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753146000,"started_ms":1798753146137,"duration_ms":680,"node":"old-1","token":"1798752978329899","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753144000,"started_ms":1798753144065,"duration_ms":437,"node":"old-1","token":"1798752978329899","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753128000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798752978329899","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":8,"until_ms":1798753142000},{"scheduled_ms":1798753126000,"started_ms":1798753126054,"duration_ms":731,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0},{"scheduled_ms":1798753124000,"started_ms":1798753124123,"duration_ms":598,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753122000,"started_ms":1798753122141,"duration_ms":856,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753120000,"started_ms":1798753120118,"duration_ms":672,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753118000,"started_ms":1798753118089,"duration_ms":582,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753116000,"started_ms":1798753116098,"duration_ms":641,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753114000,"started_ms":1798753114073,"duration_ms":485,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753112000,"started_ms":1798753112054,"duration_ms":548,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753110000,"started_ms":1798753110129,"duration_ms":689,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753108000,"started_ms":1798753108070,"duration_ms":947,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753106000,"started_ms":1798753106069,"duration_ms":549,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753104000,"started_ms":1798753104057,"duration_ms":627,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753102000,"started_ms":1798753102068,"duration_ms":674,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798753100000,"started_ms":1798753100035,"duration_ms":580,"node":"old-1","token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753150454,"failing_since_ms":null,"failures":0,"served_ms":1798753148714,"retired":null,"repaired_ms":[1580439600000],"unpaid":[{"scheduled_ms":1798753088000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798752978329898","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'nightly', '9 1798752978329899 {"plan":{"pattern":"every 10s","since_ms":1798752984622,"installed_ms":1798752984521,"token":"1798752978329899","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798752984539,"node":"old-1","definition":null,"handed_over":{"at_ms":1798752991678,"next_run_ms":1798753000000}},"runs":[{"scheduled_ms":1798752990000,"started_ms":1798752990490,"duration_ms":424,"node":"old-1","token":"1798752978329899","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798752990000,"started_ms":1798752990037,"duration_ms":320,"node":"old-1","token":"1798752978329899","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798752983400,"started_ms":1798752983882,"duration_ms":55,"node":"vm","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798752983937,"failing_since_ms":1798752990000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}',
  'moving', '4 1798752978329898 {"plan":{"pattern":"every 31536000s","since_ms":1798753164502,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753164162,"node":"old-5","definition":null,"moved":{"at_ms":1798753181045,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798753170400,"started_ms":1798753171014,"duration_ms":4759,"node":"old-5","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753175773,"failing_since_ms":null,"failures":0,"retired":null}',
  'audit', '3 1798752978329898 {"plan":{"pattern":"every 31536000s","since_ms":1798753026396,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753026230,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798753031400,"started_ms":1798753031094,"duration_ms":860,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'payroll', '7 1798752978329898 {"plan":{"pattern":"every 31536000s","since_ms":1798753006505,"installed_ms":null,"token":"1798752978329898","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798753006354,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798753021400,"started_ms":1798753021377,"duration_ms":617,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798753012400,"started_ms":1798753012989,"duration_ms":4126,"node":"old-1","token":"1798752978329898","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798753008749,"duration_ms":568,"node":"old-1","token":"1798752978329898","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798753009317,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}')
redis.call('ZADD', 'simba:r:history:n',
  0, 'audit',
  0, 'export',
  0, 'invoices',
  0, 'ledger',
  0, 'moving',
  0, 'nightly',
  0, 'payroll',
  0, 'report',
  0, 'retired',
  0, 'seasonal')
redis.call('HSET', 'simba:r:pause',
  'invoices', '2 0 ',
  'report', '1 0 {"since_ms":1798752999815,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'invoices', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:3', '1 1798752978329898 offer,10,false,false moving\n',
  'simba.candidate:7', '1 1798752978329898 offer,10,false,true moving\n',
  'simba.candidate:2', '1 1798752978329898 offer,1,false,true moving\n',
  'simba.candidate:1', '2 1798752978329899 offer,1,false,true moving\nmove,8f37ce89fbf469faeb929df9dbab9a5f moving\n')
redis.call('ZADD', 'simba:r:placement:n',
  0, 'simba.candidate:1',
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:7')
redis.call('HSET', 'simba:r:warnings',
  'export', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798753084306}]',
  'audit', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798753033093}]',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798753022601}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'audit', 0, 'export', 0, 'payroll')
redis.call('HSET', 'simba:s:368883f9a4011d3fd4ec31be52dd3836',
  '=api.s:1 1798752978329898', '{now}',
  'seen', '1798752975874616 1798753189945713 0',
  'client', '0.1.5+records.cancel.repair',
  'ren', '{now}',
  'node', 'old-4',
  'life', '{until}00000036000000002',
  'host', 'vm',
  'pid', '17572')
redis.call('PEXPIRE', 'simba:s:368883f9a4011d3fd4ec31be52dd3836', 3660000)
redis.call('HSET', 'simba:s:779be969e63732988ea7ca8982c6c93d',
  'seen', '1798752975874616 1798753197029128 0',
  'client', '0.1.5+records.cancel.repair',
  'ren', '{now}',
  'node', 'old-2',
  'life', '{until}00000036000000001',
  'host', 'vm',
  '=simba.node:6 1798752978329898', '{now}',
  'pid', '17913')
redis.call('PEXPIRE', 'simba:s:779be969e63732988ea7ca8982c6c93d', 3660000)
redis.call('HSET', 'simba:s:8b150d7a5ed486d39c190c5b146edf5e',
  'seen', '1798752975874616 1798753185909747 0',
  'client', '0.1.5+records.cancel.repair',
  'ren', '{now}',
  'node', 'old-3',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'life', '{until}00000036000000001',
  'host', 'vm',
  'pid', '17458')
redis.call('PEXPIRE', 'simba:s:8b150d7a5ed486d39c190c5b146edf5e', 3660000)
redis.call('HSET', 'simba:s:8f37ce89fbf469faeb929df9dbab9a5f',
  'seen', '1798752975874616 1798753172537296 0',
  'life', '{until}00000036000000003',
  '=simba.candidate:7 1798752978329898', '{now}',
  'client', '0.1.5+records.cancel.repair',
  '=simba.node:1 1798752978329902', '{now}',
  'node', 'old-6',
  'ren', '{now}',
  'host', 'vm',
  'pid', '16472')
redis.call('PEXPIRE', 'simba:s:8f37ce89fbf469faeb929df9dbab9a5f', 3660000)
redis.call('HSET', 'simba:s:aaabd75ebbb1aa6714926d1e9c51b004',
  'seen', '1798752975874616 1798753193394905 0',
  '=simba.node:5 1798752978329898', '{now}',
  'life', '{until}00000036000000002',
  'client', '0.1.5+records.cancel.repair',
  'node', 'old-1',
  'ren', '{now}',
  'host', 'vm',
  'pid', '17743',
  '=held 9007199254740995', '{now}')
redis.call('PEXPIRE', 'simba:s:aaabd75ebbb1aa6714926d1e9c51b004', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '21845676cda2ff5a4eabfcd8c35e0b18',
  '', '1798752976597102',
  'free', 'c1689ca922bb0bcd076ba0d8721ead42 1')
redis.call('HSET', 'simba:terms',
  '=store', '0a14bfdfe74c964bb9335fc88a8d4668',
  'free', '34ab82c122ccfc9e5da418be2ea75dfb 9007199254740993',
  'held', 'aaabd75ebbb1aa6714926d1e9c51b004 9007199254740995',
  '', '1798752975874616',
  'billing.m:', '43c56c43d170529e8c7d899e49c29e19 1',
  '=forgotten', '1798752978329897',
  'nightly', 'b3812872637b5cda54f5ae5e38e4da15 1798752978329899',
  'simba.node:3', '0ad3bed274690a657a9e94eb132fa35b 1798752978329904',
  'nightly.p:every_31536000s', '664ada864fed07d7288b86fff333983f 1798752978329898',
  'nightly.t:', '664ada864fed07d7288b86fff333983f 1798752978329900',
  'simba.node:1', '8f37ce89fbf469faeb929df9dbab9a5f 1798752978329902',
  'nightly.p:every_10s', 'b3812872637b5cda54f5ae5e38e4da15 1798752978329898',
  'report', '204e485b7dfe8efc87f72fbfc92ef18c 1798752978329898',
  'simba.node:4', '204e485b7dfe8efc87f72fbfc92ef18c 1798752978329898',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '204e485b7dfe8efc87f72fbfc92ef18c 1798752978329898',
  'report.t:', '204e485b7dfe8efc87f72fbfc92ef18c 1798752978329900',
  'retired', '4a94c22f7204004aff5b3b72741d9702 1798752978329898',
  'simba.node:2', 'c74eeb1b140e6c23398d23edf57448c4 1798752978329899',
  'retired.p:every_31536000s', '4a94c22f7204004aff5b3b72741d9702 1798752978329898',
  'payroll', '4b4a186f8ecc260f2bbb1c2162d33496 1798752978329898',
  'payroll.p:every_31536000s', '4b4a186f8ecc260f2bbb1c2162d33496 1798752978329898',
  'payroll.t:', '4b4a186f8ecc260f2bbb1c2162d33496 1798752978329904',
  'audit', '536de0e78bbb373ba27ddea9dd53209c 1798752978329898',
  'audit.p:every_31536000s', '536de0e78bbb373ba27ddea9dd53209c 1798752978329898',
  'audit.t:', '536de0e78bbb373ba27ddea9dd53209c 1798752978329900',
  'books', '289cc5e836bd226614422ad0bd9f0c50 1798752978329898',
  'ledger', '65448528651fe9514f768ae12c9624e8 1798752978329898',
  'ledger.p:every_31536000s_at_1201056s', '65448528651fe9514f768ae12c9624e8 1798752978329898',
  'seasonal', 'c74eeb1b140e6c23398d23edf57448c4 1798752978329898',
  'seasonal.p:every_10s', 'c74eeb1b140e6c23398d23edf57448c4 1798752978329898',
  'export', 'ed7fd3f7359b5ea60147352fcf62ea3b 1798752978329898',
  'export.p:every_31536000s', 'ed7fd3f7359b5ea60147352fcf62ea3b 1798752978329898',
  'export.t:', 'ed7fd3f7359b5ea60147352fcf62ea3b 1798752978329900',
  'invoices', 'dbb4dddc79129ad5ce3ccb7b6e31abd4 1798752978329899',
  'invoices.p:every_2s', 'dbb4dddc79129ad5ce3ccb7b6e31abd4 1798752978329899',
  'invoices.t:', '69f7b60422fc7b3e2eff8fefb6a0f91a 1798752978329898',
  'shards.m:', 'ee0b42a916c7f3364606463aa3471b24 1798752978329899',
  'shards.m:1.0', '0930059fa8ec8c424215dfdb12344b3e 1798752978329898',
  'shards.0', '1ad6041f9712852578247a3d06bb76f0 1798752978329899',
  'shards.m:2.0', '1ad6041f9712852578247a3d06bb76f0 1798752978329898',
  'shards.1', '1ad6041f9712852578247a3d06bb76f0 1798752978329899',
  'moving', '0ad3bed274690a657a9e94eb132fa35b 1798752978329898',
  'moving.p:every_31536000s', '0ad3bed274690a657a9e94eb132fa35b 1798752978329898',
  'simba.candidate:1', '0ad3bed274690a657a9e94eb132fa35b 1798752978329899',
  'simba.candidate:2', '0ad3bed274690a657a9e94eb132fa35b 1798752978329898',
  'moving.t:', '0ad3bed274690a657a9e94eb132fa35b 1798752978329900',
  'simba.candidate:3', '8f37ce89fbf469faeb929df9dbab9a5f 1798752978329898',
  'simba.candidate:7', '8f37ce89fbf469faeb929df9dbab9a5f 1798752978329898',
  '=keyed', '1',
  'api.s:', '368883f9a4011d3fd4ec31be52dd3836 1798752978329898',
  'api.s:1', '368883f9a4011d3fd4ec31be52dd3836 1798752978329898',
  'simba.node:5', 'aaabd75ebbb1aa6714926d1e9c51b004 1798752978329898',
  'simba.node:6', '779be969e63732988ea7ca8982c6c93d 1798752978329898')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
