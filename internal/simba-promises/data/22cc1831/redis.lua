-- The keys that the command of commit 22cc1831 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:audit', 'at', '1798665717404', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:audit.p:every_31536000s', 'at', '58938678050651', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:audit.t:', 'at', '3683667384327', 'tok', '1798665622472324', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:ledger', 'at', '1798665733236', 'tok', '1798665622472322', 'done', '1')
redis.call('HSET', 'simba:f:ledger.p:every_31536000s_at_1113748s',
  'at', '58938678738779',
  'tok', '1798665622472322',
  'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798665786401', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58938680278875', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3683667527684', 'tok', '1798665622472324', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798665640004', 'tok', '1798665622472323', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58938675473958', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58938675199835', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3683667206148', 'tok', '1798665622472324', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798665701404', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58938676674395', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3683667349511', 'tok', '1798665622472328', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798665653401', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  'at', '58938675953499',
  'tok', '1798665622472322',
  'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683667251204', 'tok', '1798665622472324', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798665660906', 'tok', '1798665622472322', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58938676379483', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:seasonal', 'at', '1798665770001', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:f:seasonal.p:every_10s', 'at', '58938679623515', 'tok', '1798665622472322', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '=sweep', '00000000000000000000000000000000000000000000000001798665810811614',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '~account=ada@example.com', 'fe67aee2cd46410a1e72ccefdf6c6369 9007199254740995')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
  0, 'audit',
  0, 'audit.p:every_31536000s',
  0, 'audit.t:',
  0, 'billing.m:',
  0, 'books',
  0, 'free',
  0, 'held',
  0, 'ledger',
  0, 'ledger.p:every_31536000s_at_1113748s',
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
  0, 'simba.candidate:1',
  0, 'simba.candidate:4',
  0, 'simba.candidate:5',
  0, 'simba.candidate:6',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:6')
redis.call('HSET', 'simba:q:held',
  'swept', '1798665811',
  '1', 'b6a3b17e9a963d97df3a534c216e0185 485b64df552541ce6eb8e4c02371fe1c',
  'last', '1',
  'first', '0',
  'b6a3b17e9a963d97df3a534c216e0185', '1')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving',
  'last', '1',
  'turn', '13738121d017cd707e4ababdced78167 1798665797787005',
  'first', '1',
  'swept', '1798665791')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert',
  'audit', '2 0 {"condition":"failing","since_ms":1798665719012,"position":{"token":1798665622472322,"started_ms":1798665717339,"stage":1},"covers_ms":1798665717339,"is_lost":true,"is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798665717400,"started_ms":1798665717339,"duration_ms":1519,"node":"old-1","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,"position":{"token":1798665622472322,"started_ms":1798665717339,"stage":1},"covers_ms":1798665717339}],"sender":null}',
  'payroll', '3 0 {"condition":"failing","since_ms":1798665703595,"position":{"token":1798665622472322,"started_ms":1798665701642,"stage":1},"covers_ms":1798665701642,"is_lost":true,"is_summarized":false,"undelivered":[],"sender":null}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'audit', 0, 'payroll')
redis.call('HSET', 'simba:r:backfill',
  'payroll', '3 0 [[{"id":7718230110661599358,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798665622472322","scheduled_ms":1798665686400,"started_ms":1798665686237,"by":"vm","manual":true}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:history',
  'audit', '3 1798665622472322 {"plan":{"pattern":"every 31536000s","since_ms":1798665711674,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798665717400,"started_ms":1798665717339,"duration_ms":1519,"node":"old-1","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0}],"last_success_ms":null,"failing_since_ms":null,"failures":1,"retired":null}',
  'moving', '4 1798665622472322 {"plan":{"pattern":"every 31536000s","since_ms":1798665779989,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-5","definition":null,"moved":{"at_ms":1798665797435,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798665786400,"started_ms":1798665787093,"duration_ms":5910,"node":"old-5","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665793003,"failing_since_ms":null,"failures":0,"retired":null}',
  'nightly', '9 1798665622472323 {"plan":{"pattern":"every 10s","since_ms":1798665633730,"installed_ms":1798665633079,"token":"1798665622472323","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null,"handed_over":{"at_ms":1798665643943,"next_run_ms":1798665650000}},"runs":[{"scheduled_ms":1798665640000,"started_ms":1798665641779,"duration_ms":876,"node":"old-1","token":"1798665622472323","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798665640000,"started_ms":1798665640072,"duration_ms":1394,"node":"old-1","token":"1798665622472323","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798665629400,"started_ms":1798665629907,"duration_ms":832,"node":"vm","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665630739,"failing_since_ms":1798665640000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}',
  'report', '3 1798665622472322 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798665647464,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798665653400,"started_ms":1798665653384,"duration_ms":763,"node":"vm","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665654147,"failing_since_ms":null,"failures":0,"retired":null}',
  'seasonal', '4 1798665622472322 {"plan":{"pattern":"every 10s","since_ms":1798665760026,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":"7207"},"runs":[{"scheduled_ms":1798665770000,"started_ms":1798665770214,"duration_ms":1669,"node":"old-1","token":"1798665622472322","manual":false,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665771883,"failing_since_ms":null,"failures":0,"retired":null,"switched_off":[["old-1",null]]}',
  'retired', '2 1798665622472322 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798665622472322"}',
  'payroll', '7 1798665622472322 {"plan":{"pattern":"every 31536000s","since_ms":1798665669628,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798665701400,"started_ms":1798665701642,"duration_ms":1585,"node":"old-1","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798665686400,"started_ms":1798665686237,"duration_ms":6486,"node":"old-1","token":"1798665622472322","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798665676978,"duration_ms":1567,"node":"old-1","token":"1798665622472322","manual":true,"backfill":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798665678545,"failing_since_ms":null,"failures":1,"served_ms":1580439600000,"retired":null}',
  'ledger', '4 1798665622472322 {"plan":{"pattern":"every 31536000s at 1113748s","since_ms":1798665733236,"installed_ms":null,"token":"1798665622472322","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null,"handed_over":{"at_ms":1798665752999,"next_run_ms":1798665748000}},"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":null}')
redis.call('ZADD', 'simba:r:history:n',
  0, 'audit',
  0, 'ledger',
  0, 'moving',
  0, 'nightly',
  0, 'payroll',
  0, 'report',
  0, 'retired',
  0, 'seasonal')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798665657561,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:6', '1 1798665622472322 offer,10,false,true moving\n',
  'simba.candidate:1', '2 1798665622472323 offer,1,false,true moving\nmove,13738121d017cd707e4ababdced78167 moving\n',
  'simba.candidate:4', '1 1798665622472322 offer,10,false,false moving\n',
  'simba.candidate:5', '1 1798665622472322 offer,1,false,true moving\n')
redis.call('ZADD', 'simba:r:placement:n',
  0, 'simba.candidate:1',
  0, 'simba.candidate:4',
  0, 'simba.candidate:5',
  0, 'simba.candidate:6')
redis.call('HSET', 'simba:r:warnings',
  'audit', '1 0 [{"node":"old-1","text":"the on_alert hook ended with code 9","at_ms":1798665721626}]',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798665704727}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'audit', 0, 'payroll')
redis.call('HSET', 'simba:s:13738121d017cd707e4ababdced78167',
  '=simba.node:1 1798665622472325', '{now}',
  'seen', '1798665614229521 1798665788615964 0',
  'host', 'vm',
  'pid', '9056',
  'client', '0.1.4+records.cancel',
  'ren', '{now}',
  'node', 'old-6',
  '=simba.candidate:6 1798665622472322', '{now}',
  'life', '{until}00000036000000003')
redis.call('PEXPIRE', 'simba:s:13738121d017cd707e4ababdced78167', 3660000)
redis.call('HSET', 'simba:s:3330bbd66c1e316d1e16584ec9af9fb5',
  'pid', '9746',
  'host', 'vm',
  'client', '0.1.4+records.cancel',
  'ren', '{now}',
  '=api.s:1 1798665622472322', '{now}',
  'node', 'old-4',
  'life', '{until}00000036000000002',
  'seen', '1798665614229521 1798665803454755 0')
redis.call('PEXPIRE', 'simba:s:3330bbd66c1e316d1e16584ec9af9fb5', 3660000)
redis.call('HSET', 'simba:s:6be7e5f971cc6da7157263d5ef112644',
  'seen', '1798665614229521 1798665806876796 0',
  'host', 'vm',
  'pid', '9994',
  '=held 9007199254740995', '{now}',
  'client', '0.1.4+records.cancel',
  '=simba.node:4 1798665622472322', '{now}',
  'ren', '{now}',
  'node', 'old-1',
  'life', '{until}00000036000000002')
redis.call('PEXPIRE', 'simba:s:6be7e5f971cc6da7157263d5ef112644', 3660000)
redis.call('HSET', 'simba:s:b6a3b17e9a963d97df3a534c216e0185',
  'pid', '10208',
  'host', 'vm',
  'client', '0.1.4+records.cancel',
  'ren', '{now}',
  'node', 'old-2',
  '=simba.node:6 1798665622472322', '{now}',
  'life', '{until}00000036000000001',
  'seen', '1798665614229521 1798665810708614 0')
redis.call('PEXPIRE', 'simba:s:b6a3b17e9a963d97df3a534c216e0185', 3660000)
redis.call('HSET', 'simba:s:fe67aee2cd46410a1e72ccefdf6c6369',
  'pid', '9673',
  'host', 'vm',
  'client', '0.1.4+records.cancel',
  'ren', '{now}',
  'node', 'old-3',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'life', '{until}00000036000000001',
  'seen', '1798665614229521 1798665800971643 0')
redis.call('PEXPIRE', 'simba:s:fe67aee2cd46410a1e72ccefdf6c6369', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '913854e49cc69126b1cb890101ffaab9',
  '', '1798665617214863',
  'free', 'a9ede267f37d21c019dd1898400eaf2a 1')
redis.call('HSET', 'simba:terms',
  '=store', '416925c78971c5f83ca3a48abb4ae159',
  'free', 'e8e16d26072a3e2d8dec1c795193b05f 9007199254740993',
  'held', '6be7e5f971cc6da7157263d5ef112644 9007199254740995',
  '', '1798665614229521',
  'billing.m:', 'eee5397a95689c66f1461b7371f2d858 1',
  '=forgotten', '1798665622472321',
  'nightly', '77be5d7cf34b80b827d29ad9acfc863a 1798665622472323',
  'nightly.p:every_31536000s', '3e827391273da5a99dc69e9cf5dcb071 1798665622472322',
  'simba.node:1', '13738121d017cd707e4ababdced78167 1798665622472325',
  'nightly.t:', '3e827391273da5a99dc69e9cf5dcb071 1798665622472324',
  'nightly.p:every_10s', '77be5d7cf34b80b827d29ad9acfc863a 1798665622472322',
  'simba.node:2', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472325',
  'report', 'aea00959c552775a67aeac9e0aa33b63 1798665622472322',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'aea00959c552775a67aeac9e0aa33b63 1798665622472322',
  'report.t:', 'aea00959c552775a67aeac9e0aa33b63 1798665622472324',
  'retired', 'b4f12f0d1ba5d82fda0fd17c1b6dfcfd 1798665622472322',
  'retired.p:every_31536000s', 'b4f12f0d1ba5d82fda0fd17c1b6dfcfd 1798665622472322',
  'payroll', '92ea942137c31b3918197b56e5595482 1798665622472322',
  'payroll.p:every_31536000s', '92ea942137c31b3918197b56e5595482 1798665622472322',
  'payroll.t:', '92ea942137c31b3918197b56e5595482 1798665622472328',
  'audit', '3f3871e26467a40d813c9035dc98e237 1798665622472322',
  'audit.p:every_31536000s', '3f3871e26467a40d813c9035dc98e237 1798665622472322',
  'audit.t:', '3f3871e26467a40d813c9035dc98e237 1798665622472324',
  'books', '07626392dba9ff03bdf96ff822dfbd51 1798665622472322',
  'ledger', 'f1c8813729a29b68128ef4a2baf6c803 1798665622472322',
  'ledger.p:every_31536000s_at_1113748s', 'f1c8813729a29b68128ef4a2baf6c803 1798665622472322',
  'simba.node:3', 'dac8e50df623b341dad60325c53cc930 1798665622472323',
  'seasonal', 'dac8e50df623b341dad60325c53cc930 1798665622472322',
  'seasonal.p:every_10s', 'dac8e50df623b341dad60325c53cc930 1798665622472322',
  'moving', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472322',
  'moving.p:every_31536000s', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472322',
  'simba.candidate:1', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472323',
  'simba.candidate:5', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472322',
  'moving.t:', 'ea617486a3b8e7c939a7589d66e4d687 1798665622472324',
  'simba.candidate:4', '13738121d017cd707e4ababdced78167 1798665622472322',
  'simba.candidate:6', '13738121d017cd707e4ababdced78167 1798665622472322',
  '=keyed', '1',
  'api.s:', '3330bbd66c1e316d1e16584ec9af9fb5 1798665622472322',
  'api.s:1', '3330bbd66c1e316d1e16584ec9af9fb5 1798665622472322',
  'simba.node:4', '6be7e5f971cc6da7157263d5ef112644 1798665622472322',
  'simba.node:6', 'b6a3b17e9a963d97df3a534c216e0185 1798665622472322')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
