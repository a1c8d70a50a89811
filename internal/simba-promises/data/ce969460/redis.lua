-- The keys that the command of commit ce969460 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:audit', 'at', '1798876905404', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:audit.p:every_31536000s', 'at', '58945598359393', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:audit.t:', 'at', '3684099899399', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:backup', 'at', '1798877061000', 'tok', '1798876863728889', 'done', '0')
redis.call('HSET', 'simba:f:backup.p:every_1s', 'at', '58945603574096', 'tok', '1798876863728889', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:export', 'at', '1798876933404', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:export.p:every_31536000s', 'at', '58945599276897', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:export.t:', 'at', '3684099958791', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:invoices', 'at', '1798876992001', 'tok', '1798876863728887', 'done', '0')
redis.call('HSET', 'simba:f:invoices.p:every_2s', 'at', '58945601271806', 'tok', '1798876863728887', 'done', '0')
redis.call('HSET', 'simba:f:invoices.t:', 'at', '3684100079619', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:ledger', 'at', '1798876907658', 'tok', '1798876863728886', 'done', '1')
redis.call('HSET', 'simba:f:ledger.p:every_31536000s_at_1324926s', 'at', '58945598490465', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798877093401', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58945604487009', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3684100282372', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798876880004', 'tok', '1798876863728887', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58945597306878', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58945597081441', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3684099819524', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798876901404', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58945597933409', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3684099887111', 'tok', '1798876863728892', 'done', '0')
redis.call('HSET', 'simba:f:refunds', 'at', '1798877035001', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31449600s', 'at', '58945601796094', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_31536000s', 'at', '58945601374049', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:refunds.p:every_5s', 'at', '58945602152595', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:refunds.t:', 'at', '3684100163588', 'tok', '1798876863728889', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798876887401', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58945597671265', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3684099856388', 'tok', '1798876863728888', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798876888819', 'tok', '1798876863728886', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58945597867873', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:seasonal', 'at', '1798876930001', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:seasonal.p:every_10s', 'at', '58945599178593', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:shards.m:', 'at', '2097154', 'tok', '1798876863728887', 'done', '0')
redis.call('HSET', 'simba:f:taxes', 'at', '1798877062965', 'tok', '1798876863728886', 'done', '1')
redis.call('HSET', 'simba:f:taxes.p:every_31363200s', 'at', '58945603569505', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:taxes.p:every_31449600s', 'at', '58945603991550', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:f:taxes.p:every_31536000s_at_1325071s', 'at', '58945604348051', 'tok', '1798876863728886', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '=sweep', '00000000000000000000000000000000000000000000000001798877108290477',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '~account=ada@example.com', 'aa04977226a0296cb1549e870796797b 9007199254740995')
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
  0, 'ledger.p:every_31536000s_at_1324926s',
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
  0, 'simba.candidate:4',
  0, 'simba.candidate:6',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'taxes',
  0, 'taxes.p:every_31363200s',
  0, 'taxes.p:every_31449600s',
  0, 'taxes.p:every_31536000s_at_1325071s')
redis.call('HSET', 'simba:q:held',
  'last', '1',
  'da445705f660eb7609a7fea9ec6f10d9', '1',
  '1', 'da445705f660eb7609a7fea9ec6f10d9 06d4c007637378c7af1ea0b138905663',
  'swept', '1798877108',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving', 'swept', '1798877095', 'turn', 'ac5cce51d52992a693c5e1dfaf0f9ef6 1798877103300114', 'first', '1', 'last', '1')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert',
  'export', '3 0 {"condition":"failing","since_ms":1798876933935,"position":{"token":1798876863728886,"started_ms":1798876933836,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876933400,"started_ms":1798876933836,"duration_ms":92,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798876863728886,"started_ms":1798876933836,"stage":1},"covers_ms":1798876933836,"is_final_failure":false},"reached":["mail_to"]}],"open":["mail_to","on_alert"]},"is_summarized":false,"undelivered":[]}',
  'retired', '1 0 {"condition":"healthy","since_ms":0,"position":{"token":1798876863728887,"started_ms":0,"stage":0},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[],"open":[]},"is_summarized":false,"undelivered":[]}',
  'audit', '2 0 {"condition":"failing","since_ms":1798876905385,"position":{"token":1798876863728886,"started_ms":1798876905223,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876905400,"started_ms":1798876905223,"duration_ms":145,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798876863728886,"started_ms":1798876905223,"stage":1},"covers_ms":1798876905223,"is_final_failure":false},"reached":[]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798876905400,"started_ms":1798876905223,"duration_ms":145,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798876863728886,"started_ms":1798876905223,"stage":1},"covers_ms":1798876905223,"is_final_failure":false}]}',
  'payroll', '3 0 {"condition":"failing","since_ms":1798876901242,"position":{"token":1798876863728886,"started_ms":1798876901070,"stage":1},"covers_ms":0,"is_lost":false,"sender":null,"has_failed":false,"routes":{"alerts":[{"change":{"condition":"failing","run":{"scheduled_ms":1798876901400,"started_ms":1798876901070,"duration_ms":153,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798876863728886,"started_ms":1798876901070,"stage":1},"covers_ms":1798876901070,"is_final_failure":false},"reached":["on_alert"]}],"open":["on_alert"]},"is_summarized":false,"undelivered":[]}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'audit', 0, 'export', 0, 'payroll', 0, 'retired')
redis.call('HSET', 'simba:r:backfill',
  'invoices', '3 0 [[{"id":193690778540251475,"scheduled_ms":1798876964000},{"ended":0}]]',
  'payroll', '3 0 [[{"id":1423398984388216098,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'invoices', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798876863728886","scheduled_ms":1798876894400,"started_ms":1798876894958,"by":"vm","manual":true}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:floor', 'shards.m:', '1 0 2 2 1798876863728886')
redis.call('ZADD', 'simba:r:floor:n', 0, 'shards.m:')
redis.call('HSET', 'simba:r:history',
  'moving', '4 1798876863728886 {"plan":{"pattern":"every 31536000s","since_ms":1798877090143,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798877090087,"node":"old-5","definition":null,"moved":{"at_ms":1798877103140,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798877093400,"started_ms":1798877093244,"duration_ms":3416,"node":"old-5","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798877096660,"failing_since_ms":null,"failures":0,"retired":null}',
  'ledger', '3 1798876863728886 {"plan":{"pattern":"every 31536000s at 1324926s","since_ms":1798876907436,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798876907392,"node":"old-1","definition":null,"lock":"books","handed_over":{"at_ms":1798876927974,"next_run_ms":1798876926000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null,"wait_passed_on_ms":1798876927974}',
  'audit', '3 1798876863728886 {"plan":{"pattern":"every 31536000s","since_ms":1798876903140,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876903113,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876905400,"started_ms":1798876905223,"duration_ms":145,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876905400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'taxes', '3 1798876863728888 {"plan":{"pattern":"every 31536000s at 1325071s","since_ms":1798877085446,"installed_ms":1798877085357,"token":"1798876863728888","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798877085389,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798877071000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":1,"uncertain":true,"lost_days":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":null,"failing_since_ms":1798877071000,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798877074299],"former_patterns":["every 31449600s","every 31363200s"]}',
  'backup', '59 1798876863728889 {"plan":{"pattern":"every 1s","since_ms":1798877035523,"installed_ms":null,"token":"1798876863728889","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"last=100","latest_only":true,"elected_ms":1798877062165,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798877061000,"started_ms":1798877062435,"duration_ms":100,"node":"old-1","token":"1798876863728889","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877060000,"started_ms":1798877062309,"duration_ms":97,"node":"old-1","token":"1798876863728889","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877059000,"started_ms":1798877062214,"duration_ms":69,"node":"old-1","token":"1798876863728889","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877058000,"started_ms":1798877058003,"duration_ms":137,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877057000,"started_ms":1798877057003,"duration_ms":99,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877056000,"started_ms":1798877056009,"duration_ms":85,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877055000,"started_ms":1798877055005,"duration_ms":160,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877054000,"started_ms":1798877054020,"duration_ms":106,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877053000,"started_ms":1798877053007,"duration_ms":198,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877052000,"started_ms":1798877052007,"duration_ms":89,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877051000,"started_ms":1798877051005,"duration_ms":62,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877050000,"started_ms":1798877050571,"duration_ms":104,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877049000,"started_ms":1798877050475,"duration_ms":75,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877048000,"started_ms":1798877050373,"duration_ms":77,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877047000,"started_ms":1798877050236,"duration_ms":124,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877046000,"started_ms":1798877046009,"duration_ms":144,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877045000,"started_ms":1798877045009,"duration_ms":125,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877044000,"started_ms":1798877044654,"duration_ms":94,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877043000,"started_ms":1798877044551,"duration_ms":88,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877042000,"started_ms":1798877044413,"duration_ms":105,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877038000},{"scheduled_ms":1798877037000,"started_ms":1798877037008,"duration_ms":89,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798877037097,"failing_since_ms":1798877038000,"failures":24,"retired":null,"archive":{"entries":[["failed",1798877041000,1798877044212,false],["failed",1798877040000,1798877040011,false],["failed",1798877039000,1798877039009,false],["failed",1798877038000,1798877038004,false],["failed",1798877036000,1798877036010,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798877037000},"unpaid":[{"scheduled_ms":1798877041000,"started_ms":1798877044212,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877040000,"started_ms":1798877040011,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877039000,"started_ms":1798877039009,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877038000,"started_ms":1798877038004,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0},{"scheduled_ms":1798877036000,"started_ms":1798877036010,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'refunds', '15 1798876863728888 {"plan":{"pattern":"every 5s","since_ms":1798877018573,"installed_ms":1798877018511,"token":"1798876863728888","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798877018538,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798877035000,"started_ms":1798877035012,"duration_ms":103,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877034400,"started_ms":1798877034699,"duration_ms":73,"node":"old-1","token":"1798876863728888","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877020000,"started_ms":1798877032723,"duration_ms":96,"node":"old-1","token":"1798876863728888","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877030000,"started_ms":1798877030023,"duration_ms":171,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798877025000,"started_ms":1798877025008,"duration_ms":105,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877000000},{"scheduled_ms":1798877020000,"started_ms":1798877020014,"duration_ms":110,"node":"old-1","token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":1,"error":"ended with code 1","missed":0,"spell_ms":1798877000000},{"scheduled_ms":1798877000000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798876863728888","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":4,"until_ms":1798877015000,"uncertain":true,"note":"uncertain, and not caught up, because the schedule has changed more than once since the last run"}],"last_success_ms":1798877035115,"failing_since_ms":null,"failures":0,"retired":null,"other_pattern":["every 31449600s",1798877006912],"former_patterns":["every 31449600s","every 31536000s"]}',
  'invoices', '51 1798876863728887 {"plan":{"pattern":"every 2s","since_ms":1798876936162,"installed_ms":null,"token":"1798876863728887","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"skip","elected_ms":1798876991674,"node":"old-1","definition":null,"handed_over":{"at_ms":1798876993975,"next_run_ms":1798876994000},"gave_up":"1798876863728886"},"runs":[{"scheduled_ms":1798876968000,"started_ms":1798876994349,"duration_ms":0,"node":null,"token":"1798876863728887","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0,"note":"marked as done by vm: sent manually"},{"scheduled_ms":1798876964000,"started_ms":1798876993768,"duration_ms":112,"node":"old-1","token":"1798876863728887","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876992000,"started_ms":1798876992010,"duration_ms":99,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876978000,"started_ms":null,"duration_ms":null,"node":null,"token":"1798876863728887","manual":false,"attempt":1,"retries":0,"outcome":"missed","missed":7,"until_ms":1798876990000},{"scheduled_ms":1798876976000,"started_ms":1798876976009,"duration_ms":158,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"interrupted","error":"ended with code 143","missed":0,"given_up":true,"spell_ms":1798876976000},{"scheduled_ms":1798876974000,"started_ms":1798876974019,"duration_ms":176,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876972000,"started_ms":1798876972010,"duration_ms":133,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876972000},{"scheduled_ms":1798876970000,"started_ms":1798876970017,"duration_ms":218,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876968000,"started_ms":1798876968006,"duration_ms":184,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876968000},{"scheduled_ms":1798876966000,"started_ms":1798876966004,"duration_ms":113,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876964000,"started_ms":1798876964011,"duration_ms":99,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876964000},{"scheduled_ms":1798876962000,"started_ms":1798876962012,"duration_ms":150,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876960000,"started_ms":1798876960009,"duration_ms":127,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876958000,"started_ms":1798876958015,"duration_ms":157,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876956000,"started_ms":1798876956006,"duration_ms":142,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876954000,"started_ms":1798876954024,"duration_ms":194,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876952000,"started_ms":1798876952020,"duration_ms":171,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876950000,"started_ms":1798876950015,"duration_ms":150,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876948000,"started_ms":1798876948029,"duration_ms":203,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0},{"scheduled_ms":1798876946000,"started_ms":1798876946015,"duration_ms":128,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876994349,"failing_since_ms":null,"failures":0,"served_ms":1798876992109,"retired":null,"repaired_ms":[1580439600000],"archive":{"entries":[["failed",1798876938000,1798876938016,false]],"cut_ms":null,"cleared_ms":null,"succeeded_ms":1798876944000},"unpaid":[{"scheduled_ms":1798876938000,"started_ms":1798876938016,"duration_ms":null,"node":null,"token":"1","manual":false,"attempt":1,"retries":0,"outcome":"failed","missed":0}]}',
  'report', '3 1798876863728886 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798876882115,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876882032,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798876887400,"started_ms":1798876887237,"duration_ms":54,"node":"vm","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876887291,"failing_since_ms":null,"failures":0,"retired":null}',
  'payroll', '7 1798876863728886 {"plan":{"pattern":"every 31536000s","since_ms":1798876890831,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876890775,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876901400,"started_ms":1798876901070,"duration_ms":153,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876901400},{"scheduled_ms":1798876894400,"started_ms":1798876894958,"duration_ms":2059,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798876892915,"duration_ms":104,"node":"old-1","token":"1798876863728886","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876893019,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}',
  'retired', '2 1798876863728886 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798876863728886"}',
  'seasonal', '4 1798876863728886 {"plan":{"pattern":"every 10s","since_ms":1798876928689,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876928648,"node":"old-1","definition":"7207","switched_off_ms":1798876930773,"switched_off_by":"leader"},"runs":[{"scheduled_ms":1798876930000,"started_ms":1798876930010,"duration_ms":96,"node":"old-1","token":"1798876863728886","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876930106,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}',
  'export', '3 1798876863728886 {"plan":{"pattern":"every 31536000s","since_ms":1798876931720,"installed_ms":null,"token":"1798876863728886","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","overdue_after_ms":7200000,"elected_ms":1798876931668,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798876933400,"started_ms":1798876933836,"duration_ms":92,"node":"old-1","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0,"spell_ms":1798876933400}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'nightly', '10 1798876863728887 {"plan":{"pattern":"every 10s","since_ms":1798876870404,"installed_ms":1798876870246,"token":"1798876863728887","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"restarts":false,"missed":"once","elected_ms":1798876870280,"node":"old-1","definition":null,"handed_over":{"at_ms":1798876881065,"next_run_ms":1798876890000}},"runs":[{"scheduled_ms":1798876880000,"started_ms":1798876880291,"duration_ms":397,"node":"old-1","token":"1798876863728887","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0,"spell_ms":1798876880000},{"scheduled_ms":1798876880000,"started_ms":1798876880029,"duration_ms":126,"node":"old-1","token":"1798876863728887","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798876869400,"started_ms":1798876869152,"duration_ms":112,"node":"vm","token":"1798876863728886","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798876869264,"failing_since_ms":1798876880000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null],"former_patterns":["every 31536000s"]}')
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
  0, 'taxes')
redis.call('HSET', 'simba:r:once',
  '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988', '2 1798876863728886 {"at_ms":1798877086567,"key":"v1","lease":"migrate","node":"vm","state":"done"}',
  'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc', '1 1798876863728887 {"at_ms":1798877086853,"key":"v2","lease":"migrate","node":"vm","state":"started"}')
redis.call('ZADD', 'simba:r:once:n',
  0, '694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988',
  0, 'b9e8f045cffb41d39f2a20643091c161cdf2147e49fe1a7c6c803429e4d92fdc')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798876888024,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}',
  'invoices', '2 0 ')
redis.call('ZADD', 'simba:r:pause:n', 0, 'invoices', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:4', '1 1798876863728886 offer,1,false,false moving\n',
  'simba.candidate:6', '1 1798876863728886 offer,10,false,true moving\n',
  'simba.candidate:2', '1 1798876863728886 offer,10,false,false moving\n',
  'simba.candidate:1', '1 1798876863728886 offer,1,false,true moving\n',
  'simba.candidate:3', '1 1798876863728886 offer,1,false,true moving\nmove,ac5cce51d52992a693c5e1dfaf0f9ef6 moving\n')
redis.call('ZADD', 'simba:r:placement:n',
  0, 'simba.candidate:1',
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:4',
  0, 'simba.candidate:6')
redis.call('HSET', 'simba:r:repair',
  'refunds', '3 0 [[{"id":13490288674328422616,"scheduled_ms":1798877020000,"repair":{"started_ms":1798877020014,"cleared":false}},{"ended":0}]]')
redis.call('ZADD', 'simba:r:repair:n', 0, 'refunds')
redis.call('HSET', 'simba:r:warnings',
  'export', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798876934243}]',
  'audit', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798876905542}]',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798876901362}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'audit', 0, 'export', 0, 'payroll')
redis.call('HSET', 'simba:s:229f04ca31cd7a80b24c3ae2abfc3294',
  'seen', '1798876862884088 1798877105961604 0',
  '=api.s:1 1798876863728886', '{now}',
  'client', '0.1.7+records.cancel.repair.owed',
  'life', '{until}00000036000000002',
  'ren', '{now}',
  'node', 'old-4',
  'pid', '23717',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:229f04ca31cd7a80b24c3ae2abfc3294', 3660000)
redis.call('HSET', 'simba:s:5bd8b4b152e61096ba5a8eaeb31aae17',
  'seen', '1798876862884088 1798877106658711 0',
  '=held 9007199254740995', '{now}',
  'client', '0.1.7+records.cancel.repair.owed',
  'life', '{until}00000036000000002',
  '=simba.node:4 1798876863728890', '{now}',
  'ren', '{now}',
  'host', 'vm',
  'pid', '23786',
  'node', 'old-1')
redis.call('PEXPIRE', 'simba:s:5bd8b4b152e61096ba5a8eaeb31aae17', 3660000)
redis.call('HSET', 'simba:s:aa04977226a0296cb1549e870796797b',
  'seen', '1798876862884088 1798877105351004 0',
  'client', '0.1.7+records.cancel.repair.owed',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'life', '{until}00000036000000001',
  'ren', '{now}',
  'node', 'old-3',
  'pid', '23664',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:aa04977226a0296cb1549e870796797b', 3660000)
redis.call('HSET', 'simba:s:ac5cce51d52992a693c5e1dfaf0f9ef6',
  'seen', '1798876862884088 1798877093843226 0',
  'client', '0.1.7+records.cancel.repair.owed',
  'life', '{until}00000036000000003',
  '=simba.candidate:6 1798876863728886', '{now}',
  'ren', '{now}',
  '=simba.node:1 1798876863728888', '{now}',
  'host', 'vm',
  'pid', '22872',
  'node', 'old-6')
redis.call('PEXPIRE', 'simba:s:ac5cce51d52992a693c5e1dfaf0f9ef6', 3660000)
redis.call('HSET', 'simba:s:da445705f660eb7609a7fea9ec6f10d9',
  'seen', '1798876862884088 1798877108187477 0',
  'client', '0.1.7+records.cancel.repair.owed',
  '=simba.node:3 1798876863728896', '{now}',
  'life', '{until}00000036000000001',
  'ren', '{now}',
  'node', 'old-2',
  'pid', '23916',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:da445705f660eb7609a7fea9ec6f10d9', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', 'f593d784766fdd51f2c36b89b7668419',
  '', '1798876863212087',
  'free', '0b4d063557d8471c17586c89b96bfa7e 1')
redis.call('HSET', 'simba:terms',
  '=store', '84fc7e5cb6ddc0d7571237535ca13cd4',
  'free', 'c7f7f9435ad5f198437f8007a3cbf38d 9007199254740993',
  'held', '5bd8b4b152e61096ba5a8eaeb31aae17 9007199254740995',
  '', '1798876862884088',
  'billing.m:', '0d87f2c80b357439244975e87f7774c1 1',
  '=forgotten', '1798876863728885',
  'nightly', '262acdfc7ffa9ae363592552fc7cd675 1798876863728887',
  'simba.node:4', '5bd8b4b152e61096ba5a8eaeb31aae17 1798876863728890',
  'nightly.p:every_31536000s', 'd41b9c70dc756de5c502d93f5a3f7112 1798876863728886',
  'nightly.t:', 'd41b9c70dc756de5c502d93f5a3f7112 1798876863728888',
  'simba.node:3', 'da445705f660eb7609a7fea9ec6f10d9 1798876863728896',
  'nightly.p:every_10s', '262acdfc7ffa9ae363592552fc7cd675 1798876863728886',
  'report', '1be34345fd57c5d5577ba0d268f08d0f 1798876863728886',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '1be34345fd57c5d5577ba0d268f08d0f 1798876863728886',
  'report.t:', '1be34345fd57c5d5577ba0d268f08d0f 1798876863728888',
  'retired', 'f1139c9f93b5d89ab6c06a1cba5d84bf 1798876863728886',
  'simba.node:1', 'ac5cce51d52992a693c5e1dfaf0f9ef6 1798876863728888',
  'retired.p:every_31536000s', 'f1139c9f93b5d89ab6c06a1cba5d84bf 1798876863728886',
  'payroll', 'd475d6107dfff72b0a6bbf9a4b2e986f 1798876863728886',
  'simba.node:2', '3f98e50f76c8c9f3a0f2b1f002f34c93 1798876863728890',
  'payroll.p:every_31536000s', 'd475d6107dfff72b0a6bbf9a4b2e986f 1798876863728886',
  'payroll.t:', 'd475d6107dfff72b0a6bbf9a4b2e986f 1798876863728892',
  'audit', 'e62f6cf1bf027728453b8dd20c0687ca 1798876863728886',
  'audit.p:every_31536000s', 'e62f6cf1bf027728453b8dd20c0687ca 1798876863728886',
  'audit.t:', 'e62f6cf1bf027728453b8dd20c0687ca 1798876863728888',
  'books', '654665c4387ad640ea8c7969fa0d7882 1798876863728886',
  'ledger', '538cdda1b11d87da694d1e2feaecd6d5 1798876863728886',
  'ledger.p:every_31536000s_at_1324926s', '538cdda1b11d87da694d1e2feaecd6d5 1798876863728886',
  'seasonal', 'c1bd83fd01794b5376eb0c064352192f 1798876863728886',
  'seasonal.p:every_10s', 'c1bd83fd01794b5376eb0c064352192f 1798876863728886',
  'export', '91e24983fa9ea6e9ecfaf36e7dae361e 1798876863728886',
  'export.p:every_31536000s', '91e24983fa9ea6e9ecfaf36e7dae361e 1798876863728886',
  'export.t:', '91e24983fa9ea6e9ecfaf36e7dae361e 1798876863728888',
  'invoices', 'bd3a24c52b795cc8b41a3a45b986efa1 1798876863728887',
  'invoices.p:every_2s', 'bd3a24c52b795cc8b41a3a45b986efa1 1798876863728887',
  'invoices.t:', 'bc931e7a2d76b84defd96dc03bd1aeb9 1798876863728886',
  'refunds', '935deda1c86722d290fd6570fc85fadb 1798876863728888',
  'refunds.p:every_31536000s', 'f6ee8fa17ed453c6b0611d57511203b5 1798876863728886',
  'refunds.p:every_31449600s', '525fd34b48185e59ff29707c294df8cd 1798876863728886',
  'refunds.p:every_5s', '935deda1c86722d290fd6570fc85fadb 1798876863728886',
  'refunds.t:', '935deda1c86722d290fd6570fc85fadb 1798876863728889',
  'backup', '1a49b2a6beb1cc2f059218e4abe76204 1798876863728889',
  'backup.p:every_1s', '1a49b2a6beb1cc2f059218e4abe76204 1798876863728889',
  'taxes', '6cd37c2f56b96d1d258b1b445beb6039 1798876863728888',
  'taxes.p:every_31363200s', '96dddb51ad7d720540d59b0f95aabf28 1798876863728886',
  'taxes.p:every_31449600s', 'd6b18e5d635c9579bfa92ede1f9610de 1798876863728886',
  'taxes.p:every_31536000s_at_1325071s', '6cd37c2f56b96d1d258b1b445beb6039 1798876863728886',
  'migrate', '23974700aa1e713a61745a5dcd59e881 1798876863728887',
  'shards.m:', 'a054c6f1e7cff4edbe4750feedb958bc 1798876863728887',
  'shards.m:1.0', '892d4ca5c7904ab3c20dc13b424e6b43 1798876863728886',
  'shards.0', '3f98e50f76c8c9f3a0f2b1f002f34c93 1798876863728887',
  'shards.m:2.0', '3f98e50f76c8c9f3a0f2b1f002f34c93 1798876863728886',
  'shards.1', '3f98e50f76c8c9f3a0f2b1f002f34c93 1798876863728887',
  'moving', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728886',
  'moving.p:every_31536000s', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728886',
  'simba.candidate:4', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728886',
  'moving.t:', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728888',
  'simba.candidate:1', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728886',
  'simba.candidate:2', 'ac5cce51d52992a693c5e1dfaf0f9ef6 1798876863728886',
  'simba.candidate:6', 'ac5cce51d52992a693c5e1dfaf0f9ef6 1798876863728886',
  'simba.candidate:3', '2ac12355670a1ed6bb49d39a16d9babd 1798876863728886',
  '=keyed', '1',
  'api.s:', '229f04ca31cd7a80b24c3ae2abfc3294 1798876863728886',
  'api.s:1', '229f04ca31cd7a80b24c3ae2abfc3294 1798876863728886')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
