-- The keys that the command of commit 0e20a8b9 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:audit', 'at', '1798976085404', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:audit.p:every_31536000s', 'at', '58948848237663', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:audit.t:', 'at', '3684303017991', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:backup', 'at', '1798976373000', 'tok', '1798975990584312', 'done', '0')
redis.call('HSET', 'simba:f:backup.p:every_1s', 'at', '58948858512945', 'tok', '1798975990584312', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:export', 'at', '1798976144404', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:export.p:every_31536000s', 'at', '58948849876063', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:export.t:', 'at', '3684303138823', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:invoices', 'at', '1798976230000', 'tok', '1798975990584310', 'done', '1')
redis.call('HSET', 'simba:f:invoices.p:every_2s', 'at', '58948852766284', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:invoices.t:', 'at', '3684303310851', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:ledger', 'at', '1798976093658', 'tok', '1798975990584309', 'done', '1')
redis.call('HSET', 'simba:f:ledger.p:every_31536000s_at_1424111s', 'at', '58948848630879', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798976553401', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58948863605855', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3684303978500', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798976010004', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58948845655628', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58948845354079', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3684302841860', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798976074404', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58948847156319', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3684302993415', 'tok', '1798975990584315', 'done', '0')
redis.call('HSET', 'simba:f:refunds', 'at', '1798976340000', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31449600s', 'at', '58948854175308', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31536000s', 'at', '58948853611615', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_5s', 'at', '58948854821769', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:refunds.t:', 'at', '3684303536132', 'tok', '1798975990584312', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798976027401', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58948846107743', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3684302897156', 'tok', '1798975990584311', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798976037658', 'tok', '1798975990584309', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58948846795871', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:seasonal', 'at', '1798976120001', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:seasonal.p:every_10s', 'at', '58948849384543', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:shards.m:', 'at', '2097154', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:skewed', 'at', '1798977110001', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:skewed.p:every_5s', 'at', '58948881897036', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:taxes', 'at', '1798976399977', 'tok', '1798975990584309', 'done', '1')
redis.call('HSET', 'simba:f:taxes.p:every_31363200s', 'at', '58948858690655', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:taxes.p:every_31449600s', 'at', '58948859385420', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:taxes.p:every_31536000s_at_1424411s', 'at', '58948860097417', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:f:transfers', 'at', '1798976500000', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:transfers.p:every_5s', 'at', '58948861482572', 'tok', '1798975990584310', 'done', '0')
redis.call('HSET', 'simba:f:transfers.t:', 'at', '3684303855619', 'tok', '1798975990584309', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '~account=ada@example.com', 'faf61b545f77b8567c9f7b50c2b51496 9007199254740995',
  '=sweep', '00000000000000000000000000000000000000000000000001798976572010338')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
  0, 'audit',
  0, 'audit.p:every_31536000s',
  0, 'audit.t:',
  0, 'backup',
  0, 'backup.p:every_1s',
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
  0, 'ledger.p:every_31536000s_at_1424111s',
  0, 'migrate',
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
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:7',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:5',
  0, 'skewed',
  0, 'skewed.p:every_5s',
  0, 'taxes',
  0, 'taxes.p:every_31363200s',
  0, 'taxes.p:every_31449600s',
  0, 'taxes.p:every_31536000s_at_1424411s',
  0, 'transfers',
  0, 'transfers.p:every_5s',
  0, 'transfers.t:')
redis.call('HSET', 'simba:q:held',
  '1', '993a8b195606e118f26f23058f44216f 6423cd5edd219181f2fbc00a7fcfbaab',
  'last', '1',
  'swept', '1798976572',
  '993a8b195606e118f26f23058f44216f', '1',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving',
  'last', '1',
  'turn', '73e661fc4df9a074799ab06c90b89cdf 1798976563485075',
  'swept', '1798976557',
  'first', '1')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert',
  'export', '3 0 {"condition":"failing","since_ms":1798976145387,"position":{"token":1798975990584309,"started_ms":1798976144805,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798976144400,"started_ms":1798976144805,"duration_ms":580,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798975990584309,"started_ms":1798976144805,"stage":1},"covers_ms":1798976144805,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}',
  'payroll', '3 0 {"condition":"failing","since_ms":1798976075009,"position":{"token":1798975990584309,"started_ms":1798976074347,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798976074400,"started_ms":1798976074347,"duration_ms":527,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798975990584309,"started_ms":1798976074347,"stage":1},"covers_ms":1798976074347,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}',
  'retired', '1 0 {"condition":"healthy","since_ms":0,"position":{"token":1798975990584310,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}',
  'audit', '2 0 {"condition":"failing","since_ms":1798976085706,"position":{"token":1798975990584309,"started_ms":1798976085377,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798976085400,"started_ms":1798976085377,"duration_ms":320,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798975990584309,"started_ms":1798976085377,"stage":1},"covers_ms":1798976085377,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798976085400,"started_ms":1798976085377,"duration_ms":320,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798975990584309,"started_ms":1798976085377,"stage":1},"covers_ms":1798976085377,"is_final_failure":false}]}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'audit', 0, 'export', 0, 'payroll', 0, 'retired')
redis.call('HSET', 'simba:r:backfill',
  'invoices', '3 0 [[{"id":13478180832704770032,"scheduled_ms":1798976186000},{"ended":0}]]',
  'payroll', '3 0 [[{"id":1324553080232013144,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'invoices', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798975990584309","scheduled_ms":1798976061400,"started_ms":1798976061765,"by":"vm","manual":true}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:floor', 'shards.m:', '1 0 2 2 1798975990584309')
redis.call('ZADD', 'simba:r:floor:n', 0, 'shards.m:')
redis.call('HSET', 'simba:r:history',
  'refunds', '31 1798975990584311 {"plan":{"pattern":"every 5s","since_ms":1798976281642,"installed_ms":1798976280867,"token":"1798975990584311","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976280998,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798976340000,"started_ms":1798976341840,"duration_ms":971,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798976340000},{"scheduled_ms":1798976339400,"started_ms":1798976339508,"duration_ms":957,"node":"old-1","token":"1798975990584311","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976335000,"started_ms":1798976335173,"duration_ms":965,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976330000,"started_ms":1798976331374,"duration_ms":1047,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976325000,"started_ms":1798976329151,"duration_ms":1582,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976285000,"started_ms":1798976326734,"duration_ms":1407,"node":"old-1","token":"1798975990584311","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976320000,"started_ms":1798976320251,"duration_ms":1990,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976315000,"started_ms":1798976315451,"duration_ms":1893,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976310000,"started_ms":1798976310392,"duration_ms":1719,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976305000,"started_ms":1798976305449,"duration_ms":1886,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976300000,"started_ms":1798976300244,"duration_ms":989,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976295000,"started_ms":1798976295160,"duration_ms":1393,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976290000,"started_ms":1798976290313,"duration_ms":909,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976245000},{"scheduled_ms":1798976285000,"started_ms":1798976285141,"duration_ms":744,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976245000},{"scheduled_ms":1798976245000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":8,"until_ms":1798976280000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798976340465,"failing_since_ms":1798976340000,"failures":1,"retired":null,"other_pattern":["every 31449600s",1798976261858],"former_patterns":["every 31449600s","every 31536000s"]}',
  'nightly', '9 1798975990584310 {"plan":{"pattern":"every 10s","since_ms":1798976002751,"installed_ms":1798976002303,"token":"1798975990584310","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976002401,"node":"old-1","definition":null,"handed_over":{"at_ms":1798976012930,"next_run_ms":1798976020000}},"runs":[{"scheduled_ms":1798976010000,"started_ms":1798976011258,"duration_ms":722,"node":"old-1","token":"1798975990584310","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798976010000},{"scheduled_ms":1798976010000,"started_ms":1798976010178,"duration_ms":667,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798975998400,"started_ms":1798975998765,"duration_ms":443,"node":"vm","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798975999208,"failing_since_ms":1798976010000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}',
  'invoices', '60 1798975990584310 {"plan":{"pattern":"every 2s","since_ms":1798976160113,"installed_ms":null,"token":"1798975990584310","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798976219281,"node":"old-1","definition":null,"handed_over":{"at_ms":1798976231647,"next_run_ms":1798976232000},"gave_up":"1798975990584309"},"runs":[{"scheduled_ms":1798976190000,"started_ms":1798976236289,"duration_ms":0,"node":null,"token":"1798975990584310","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798976230000,"started_ms":1798976230689,"duration_ms":606,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976186000,"started_ms":1798976229570,"duration_ms":659,"node":"old-1","token":"1798975990584310","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976228000,"started_ms":1798976228117,"duration_ms":712,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976226000,"started_ms":1798976226267,"duration_ms":891,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976224000,"started_ms":1798976224130,"duration_ms":796,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976222000,"started_ms":1798976222118,"duration_ms":454,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976220000,"started_ms":1798976220221,"duration_ms":519,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976200000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":10,"until_ms":1798976218000},{"scheduled_ms":1798976198000,"started_ms":1798976198151,"duration_ms":794,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798976198000},{"scheduled_ms":1798976196000,"started_ms":1798976196086,"duration_ms":512,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976194000,"started_ms":1798976194066,"duration_ms":667,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976194000},{"scheduled_ms":1798976192000,"started_ms":1798976192157,"duration_ms":473,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976190000,"started_ms":1798976190185,"duration_ms":468,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976190000},{"scheduled_ms":1798976188000,"started_ms":1798976188102,"duration_ms":655,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976186000,"started_ms":1798976186082,"duration_ms":619,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976186000},{"scheduled_ms":1798976184000,"started_ms":1798976184170,"duration_ms":774,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976182000,"started_ms":1798976182110,"duration_ms":1066,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976180000,"started_ms":1798976180136,"duration_ms":1243,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976178000,"started_ms":1798976178330,"duration_ms":836,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976236289,"failing_since_ms":null,"failures":0,"served_ms":1798976231295,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798976160000,1798976160791,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798976176000},"unpaid":[{"scheduled_ms":1798976160000,"started_ms":1798976160791,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'transfers', '14 1798975990584310 {"plan":{"pattern":"every 5s","since_ms":1798976458707,"installed_ms":null,"token":"1798975990584310","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798976484531,"node":"old-1","definition":null,"handed_over":{"at_ms":1798976502630,"next_run_ms":1798976505000},"gave_up":"1798975990584309"},"runs":[{"scheduled_ms":1798976500000,"started_ms":1798976501639,"duration_ms":850,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798976500000},{"scheduled_ms":1798976460000,"started_ms":1798976500289,"duration_ms":796,"node":"old-1","token":"1798975990584310","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976495000,"started_ms":1798976495089,"duration_ms":664,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976490000,"started_ms":1798976490058,"duration_ms":592,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976485000,"started_ms":1798976485614,"duration_ms":927,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798976465000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798976480000},{"scheduled_ms":1798976460000,"started_ms":1798976460217,"duration_ms":null,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","missed":0,"given_up":true,"spell_ms":1798976460000}],"last_success_ms":1798976501085,"failing_since_ms":1798976500000,"failures":1,"served_ms":1798976495753,"retired":null}',
  'taxes', '3 1798975990584311 {"plan":{"pattern":"every 31536000s at 1424411s","since_ms":1798976443930,"installed_ms":1798976442481,"token":"1798975990584311","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976442997,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798976411000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":1,"uncertain":true,"lost_days":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":null,"failing_since_ms":1798976411000,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798976420958],"former_patterns":["every 31449600s","every 31363200s"]}',
  'retired', '2 1798975990584309 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798975990584309"}',
  'audit', '3 1798975990584309 {"plan":{"pattern":"every 31536000s","since_ms":1798976080915,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976080690,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798976085400,"started_ms":1798976085377,"duration_ms":320,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976085400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'ledger', '3 1798975990584309 {"plan":{"pattern":"every 31536000s at 1424111s","since_ms":1798976093889,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798976093553,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798976112906,"next_run_ms":1798976111000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798976112906}',
  'skewed', '6 1798975990584310 {"plan":{"pattern":"every 5s","since_ms":1798977106947,"installed_ms":null,"token":"1798975990584310","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976517786,"node":"old-1","definition":null,"held_up_since_ms":1798976520000},"runs":[{"scheduled_ms":1798977110000,"started_ms":1798977110141,"duration_ms":869,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798977111010,"failing_since_ms":null,"failures":0,"retired":null}',
  'backup', '59 1798975990584312 {"plan":{"pattern":"every 1s","since_ms":1798976349010,"installed_ms":null,"token":"1798975990584312","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"last=100","latest_only":true,"elected_ms":1798976394485,"node":"old-1","definition":null,"handed_over":{"at_ms":1798976396891,"next_run_ms":1798976396000}},"runs":[{"scheduled_ms":1798976373000,"started_ms":1798976396114,"duration_ms":391,"node":"old-1","token":"1798975990584312","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976372000,"started_ms":1798976395077,"duration_ms":771,"node":"old-1","token":"1798975990584312","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976371000,"started_ms":1798976388254,"duration_ms":1783,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976370000,"started_ms":1798976387254,"duration_ms":663,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976369000,"started_ms":1798976385266,"duration_ms":1827,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976368000,"started_ms":1798976382802,"duration_ms":1703,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976367000,"started_ms":1798976381015,"duration_ms":1237,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976366000,"started_ms":1798976379643,"duration_ms":846,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976365000,"started_ms":1798976378597,"duration_ms":760,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976364000,"started_ms":1798976377454,"duration_ms":1008,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976363000,"started_ms":1798976376163,"duration_ms":1138,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976362000,"started_ms":1798976375032,"duration_ms":905,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976361000,"started_ms":1798976373869,"duration_ms":908,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976360000,"started_ms":1798976372856,"duration_ms":646,"node":"old-1","token":"1798975990584311","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976359000,"started_ms":1798976366923,"duration_ms":837,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976358000,"started_ms":1798976365926,"duration_ms":742,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976357000,"started_ms":1798976364837,"duration_ms":807,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976356000,"started_ms":1798976364000,"duration_ms":697,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976355000,"started_ms":1798976362830,"duration_ms":903,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976354000,"started_ms":1798976361479,"duration_ms":1083,"node":"old-1","token":"1798975990584310","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798976351000},{"scheduled_ms":1798976350000,"started_ms":1798976351510,"duration_ms":1079,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976352589,"failing_since_ms":1798976351000,"failures":23,"retired":null,"wait_passed_on_ms":1798976396891,"archive":{"entries":[["failed",1798976353000,1798976356065,false],["failed",1798976352000,1798976354712,false],["failed",1798976351000,1798976352987,false],["failed",1798976349000,1798976349805,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798976350000},"unpaid":[{"scheduled_ms":1798976353000,"started_ms":1798976356065,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798976352000,"started_ms":1798976354712,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798976351000,"started_ms":1798976352987,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798976349000,"started_ms":1798976349805,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'moving', '4 1798975990584309 {"plan":{"pattern":"every 31536000s","since_ms":1798976550204,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976549910,"node":"old-5","definition":null,"moved":{"at_ms":1798976563209,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798976553400,"started_ms":1798976553905,"duration_ms":4400,"node":"old-5","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976558305,"failing_since_ms":null,"failures":0,"retired":null}',
  'export', '3 1798975990584309 {"plan":{"pattern":"every 31536000s","since_ms":1798976130873,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798976130308,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798976144400,"started_ms":1798976144805,"duration_ms":580,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976144400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'payroll', '7 1798975990584309 {"plan":{"pattern":"every 31536000s","since_ms":1798976048825,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976048437,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798976074400,"started_ms":1798976074347,"duration_ms":527,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798976074400},{"scheduled_ms":1798976061400,"started_ms":1798976061765,"duration_ms":6388,"node":"old-1","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798976057342,"duration_ms":383,"node":"old-1","token":"1798975990584309","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976057725,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}',
  'report', '3 1798975990584309 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798976016970,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976016588,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798976027400,"started_ms":1798976027886,"duration_ms":426,"node":"vm","token":"1798975990584309","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976028312,"failing_since_ms":null,"failures":0,"retired":null}',
  'seasonal', '4 1798975990584309 {"plan":{"pattern":"every 10s","since_ms":1798976116575,"installed_ms":null,"token":"1798975990584309","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798976116193,"node":"old-1","definition":"7207","switched_off_ms":1798976121699,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798976120000,"started_ms":1798976120127,"duration_ms":738,"node":"old-1","token":"1798975990584309","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798976120865,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}')
redis.call('ZADD', 'simba:r:history:n',
  0, 'audit',
  0, 'backup',
  0, 'export',
  0, 'invoices',
  0, 'ledger',
  0, 'moving',
  0, 'nightly',
  0, 'payroll',
  0, 'refunds',
  0, 'report',
  0, 'retired',
  0, 'seasonal',
  0, 'skewed',
  0, 'taxes',
  0, 'transfers')
redis.call('HSET', 'simba:r:once',
  'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc', '1 1798975990584310 {"at_ms":1798976536350,"key":"v2","lease":"migrate","node":"vm","state":"started"}',
  '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988', '2 1798975990584309 {"at_ms":1798976533257,"key":"v1","lease":"migrate","node":"vm","state":"done"}')
redis.call('ZADD', 'simba:r:once:n',
  0, '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988',
  0, 'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc')
redis.call('HSET', 'simba:r:pause',
  'invoices', '2 0 ',
  'report', '1 0 {"since_ms":1798976033012,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'invoices', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:3', '2 1798975990584310 offer,10,false,true moving\n',
  'simba.candidate:7', '1 1798975990584309 offer,1,false,true moving\nmove,73e661fc4df9a074799ab06c90b89cdf moving\n',
  'simba.candidate:1', '1 1798975990584309 offer,10,false,false moving\n',
  'simba.candidate:2', '1 1798975990584309 offer,1,false,true moving\n')
redis.call('ZADD', 'simba:r:placement:n', 0, 'simba.candidate:1', 0, 'simba.candidate:2', 0, 'simba.candidate:3', 0, 'simba.candidate:7')
redis.call('HSET', 'simba:r:repair',
  'refunds', '3 0 [[{"id":479598584231860888,"scheduled_ms":1798976285000,"repair":{"started_ms":1798976285141,"cleared":false}},{"ended":0}]]',
  'transfers', '3 0 [[{"id":11042720668814977182,"scheduled_ms":1798976460000,"repair":{"started_ms":1798976460217,"cleared":false,"unrecorded":true}},{"ended":0}]]')
redis.call('ZADD', 'simba:r:repair:n', 0, 'refunds', 0, 'transfers')
redis.call('HSET', 'simba:r:warnings',
  'export', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798976147966}]',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798976075350}]',
  'audit', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798976086832}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'audit', 0, 'export', 0, 'payroll')
redis.call('HSET', 'simba:s:73e661fc4df9a074799ab06c90b89cdf',
  'seen', '1798975980100291 1798976554986423 0',
  '=simba.candidate:3 1798975990584310', '{now}',
  'host', 'vm',
  '=simba.node:5 1798975990584310', '{now}',
  'node', 'old-6',
  'life', '{until}00000036000000003',
  'pid', '27511',
  'client', '0.1.8+records.cancel.repair.owed',
  'ren', '{now}')
redis.call('PEXPIRE', 'simba:s:73e661fc4df9a074799ab06c90b89cdf', 3660000)
redis.call('HSET', 'simba:s:993a8b195606e118f26f23058f44216f',
  'seen', '1798975980100291 1798976571907338 0',
  '=simba.node:1 1798975990584316', '{now}',
  'pid', '28670',
  'life', '{until}00000036000000001',
  'client', '0.1.8+records.cancel.repair.owed',
  'host', 'vm',
  'ren', '{now}',
  'node', 'old-2')
redis.call('PEXPIRE', 'simba:s:993a8b195606e118f26f23058f44216f', 3660000)
redis.call('HSET', 'simba:s:bd0097e5a275153ca9ba1f70ababd81d',
  'seen', '1798975980100291 1798976569918265 0',
  '=simba.node:4 1798975990584314', '{now}',
  'host', 'vm',
  'node', 'old-1',
  'life', '{until}00000036000000002',
  'pid', '28559',
  '=held 9007199254740995', '{now}',
  'client', '0.1.8+records.cancel.repair.owed',
  'ren', '{now}')
redis.call('PEXPIRE', 'simba:s:bd0097e5a275153ca9ba1f70ababd81d', 3660000)
redis.call('HSET', 'simba:s:faf61b545f77b8567c9f7b50c2b51496',
  'seen', '1798975980100291 1798976567441375 0',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'pid', '28352',
  'life', '{until}00000036000000001',
  'client', '0.1.8+records.cancel.repair.owed',
  'host', 'vm',
  'ren', '{now}',
  'node', 'old-3')
redis.call('PEXPIRE', 'simba:s:faf61b545f77b8567c9f7b50c2b51496', 3660000)
redis.call('HSET', 'simba:s:fc6391691b3d427b27b010c698bc6e20',
  'seen', '1798975980100291 1798976568770136 0',
  '=api.s:1 1798975990584309', '{now}',
  'pid', '28462',
  'life', '{until}00000036000000002',
  'client', '0.1.8+records.cancel.repair.owed',
  'host', 'vm',
  'ren', '{now}',
  'node', 'old-4')
redis.call('PEXPIRE', 'simba:s:fc6391691b3d427b27b010c698bc6e20', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', 'd7a9fb28fb4c5d844a7dde9f8cbb1262',
  '', '1798975983124739',
  'free', 'ccb65850a1b4406b820115845e3e2364 1')
redis.call('HSET', 'simba:terms',
  '=store', '936d45136c1d43098242b99e9427156a',
  'free', 'e550934009e878ccd8f055e3c263c5a2 9007199254740993',
  'held', 'bd0097e5a275153ca9ba1f70ababd81d 9007199254740995',
  '', '1798975980100291',
  'billing.m:', '7eb26b2672b4d2844935002ec7e27ee0 1',
  '=forgotten', '1798975990584308',
  'nightly', '20a909a6d7ec3ae2a015f1d09c8bcad6 1798975990584310',
  'simba.node:2', '4b8daa00cef8c6fa4ee35939fbc179dd 1798975990584313',
  'nightly.p:every_31536000s', '621aabb0ed2352dee9842dc55e5fbe8f 1798975990584309',
  'nightly.t:', '621aabb0ed2352dee9842dc55e5fbe8f 1798975990584311',
  'simba.node:3', 'a17b30eefc80fd267522d82b88d58717 1798975990584315',
  'nightly.p:every_10s', '20a909a6d7ec3ae2a015f1d09c8bcad6 1798975990584309',
  'report', '37e362e0816d3eecc7bea85f9946635e 1798975990584309',
  'simba.node:1', '993a8b195606e118f26f23058f44216f 1798975990584316',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '37e362e0816d3eecc7bea85f9946635e 1798975990584309',
  'report.t:', '37e362e0816d3eecc7bea85f9946635e 1798975990584311',
  'retired', 'b6969d94742d91c5881e86dc020b5356 1798975990584309',
  'simba.node:4', 'bd0097e5a275153ca9ba1f70ababd81d 1798975990584314',
  'retired.p:every_31536000s', 'b6969d94742d91c5881e86dc020b5356 1798975990584309',
  'payroll', 'b590a9e33542df496489d2b0a96290cd 1798975990584309',
  'payroll.p:every_31536000s', 'b590a9e33542df496489d2b0a96290cd 1798975990584309',
  'payroll.t:', 'b590a9e33542df496489d2b0a96290cd 1798975990584315',
  'audit', '0facae1ad1aeebe4a62537d87cbe9c11 1798975990584309',
  'audit.p:every_31536000s', '0facae1ad1aeebe4a62537d87cbe9c11 1798975990584309',
  'audit.t:', '0facae1ad1aeebe4a62537d87cbe9c11 1798975990584311',
  'books', '14f5b911bcf1697cd014f871b4bfa6be 1798975990584309',
  'ledger', 'b0677fc73ffc43f3b7d33492d2e1f676 1798975990584309',
  'ledger.p:every_31536000s_at_1424111s', 'b0677fc73ffc43f3b7d33492d2e1f676 1798975990584309',
  'seasonal', 'e66487ef7b698d568b5c6cb7c30548ec 1798975990584309',
  'seasonal.p:every_10s', 'e66487ef7b698d568b5c6cb7c30548ec 1798975990584309',
  'export', '6d0912f189e40ba6aaf6e96ef60a5b8a 1798975990584309',
  'export.p:every_31536000s', '6d0912f189e40ba6aaf6e96ef60a5b8a 1798975990584309',
  'export.t:', '6d0912f189e40ba6aaf6e96ef60a5b8a 1798975990584311',
  'invoices', 'eb18a43f67ffd16ac77bc2d644792249 1798975990584310',
  'invoices.p:every_2s', 'eb18a43f67ffd16ac77bc2d644792249 1798975990584310',
  'invoices.t:', '97befd5bf7360cf3a5f6c466dfa4a043 1798975990584309',
  'refunds', '6721f32c4c041f1a00ac0a4b965fc185 1798975990584311',
  'refunds.p:every_31536000s', '46a1153403bf64d420f9c7cea8e0d839 1798975990584309',
  'refunds.p:every_31449600s', '10e18e26ce62c1cddb8ce19df3756745 1798975990584309',
  'refunds.p:every_5s', '6721f32c4c041f1a00ac0a4b965fc185 1798975990584309',
  'refunds.t:', '6721f32c4c041f1a00ac0a4b965fc185 1798975990584312',
  'backup', '316dbf707fb43511b6b4c68fbb202cc2 1798975990584312',
  'backup.p:every_1s', '316dbf707fb43511b6b4c68fbb202cc2 1798975990584312',
  'taxes', 'f69fb1eb668b30a3c1f2937075af9617 1798975990584311',
  'taxes.p:every_31363200s', 'c5f4f3774b9cd05f5e53f190af54725b 1798975990584309',
  'taxes.p:every_31449600s', 'f90a07bc570a32a534ac815ef38f1773 1798975990584309',
  'taxes.p:every_31536000s_at_1424411s', 'f69fb1eb668b30a3c1f2937075af9617 1798975990584309',
  'transfers', '4f4101a78e62d02e3285746c0268ebde 1798975990584310',
  'transfers.p:every_5s', '4f4101a78e62d02e3285746c0268ebde 1798975990584310',
  'simba.node:5', '73e661fc4df9a074799ab06c90b89cdf 1798975990584310',
  'transfers.t:', 'a8b7c70b717ad8d0965977f0ff589377 1798975990584309',
  'skewed', 'a4d9f3e604ae30e7aabb6d78c37526f5 1798975990584310',
  'skewed.p:every_5s', 'a4d9f3e604ae30e7aabb6d78c37526f5 1798975990584310',
  'migrate', '255691e1ed23cdf713a41e03360a2d21 1798975990584310',
  'shards.m:', 'dbb852f3ef7b4c45dc26bbe73b22ccbc 1798975990584310',
  'shards.m:1.0', '4b8daa00cef8c6fa4ee35939fbc179dd 1798975990584309',
  'shards.0', 'e0b991c9391f3c67c9298be5aa45e7ac 1798975990584310',
  'shards.m:2.0', 'e0b991c9391f3c67c9298be5aa45e7ac 1798975990584309',
  'shards.1', 'e0b991c9391f3c67c9298be5aa45e7ac 1798975990584310',
  'moving', 'ef36ea070c8ada3e396eb227ce9d3a3c 1798975990584309',
  'moving.p:every_31536000s', 'ef36ea070c8ada3e396eb227ce9d3a3c 1798975990584309',
  'simba.candidate:3', '73e661fc4df9a074799ab06c90b89cdf 1798975990584310',
  'simba.candidate:2', 'ef36ea070c8ada3e396eb227ce9d3a3c 1798975990584309',
  'moving.t:', 'ef36ea070c8ada3e396eb227ce9d3a3c 1798975990584311',
  'simba.candidate:1', '73e661fc4df9a074799ab06c90b89cdf 1798975990584309',
  'simba.candidate:7', 'ef36ea070c8ada3e396eb227ce9d3a3c 1798975990584309',
  '=keyed', '1',
  'api.s:', 'fc6391691b3d427b27b010c698bc6e20 1798975990584309',
  'api.s:1', 'fc6391691b3d427b27b010c698bc6e20 1798975990584309')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
