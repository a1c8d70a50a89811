-- The keys that the command of commit 738f9b85 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798356870004', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58928557627229', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798356882401', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58928558118749', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683034892292', 'tok', '1798356858217794', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798356891093', 'tok', '1798356858217792', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58928558610269', 'tok', '1798356858217792', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '~account=ada@example.com', 'f4a30388bc2603526dd51898501cfac2 9007199254740995',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '=sweep', '00000000000000000000000000000000000000000000000001798356909726631')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
  0, 'billing.m:',
  0, 'free',
  0, 'held',
  0, 'nightly',
  0, 'nightly.p:every_10s',
  0, 'report',
  0, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  0, 'report.t:',
  0, 'retired',
  0, 'retired.p:every_31536000s',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3')
redis.call('HSET', 'simba:q:held',
  'swept', '1798356910',
  '1', '457739a9f336815d28dfca2db6e51562 28ee9fde922fc3487fec766b8de48d7f',
  'last', '1',
  '457739a9f336815d28dfca2db6e51562', '1',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:history',
  'report', '3 1798356858217792 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798356876074,"token":"1798356858217792","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798356882400,"started_ms":1798356882718,"duration_ms":1764,"node":"vm","token":"1798356858217792","manual":true,"attempt":1,"outcome":"succeeded","missed":0}],"last_success_ms":1798356884482,"failing_since_ms":null,"failures":0,"retired":null}',
  'nightly', '3 1798356858217792 {"plan":{"pattern":"every 10s","since_ms":1798356860876,"token":"1798356858217792","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798356870000,"started_ms":1798356870166,"duration_ms":1462,"node":"old-1","token":"1798356858217792","manual":false,"attempt":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0}],"last_success_ms":null,"failing_since_ms":1798356870000,"failures":1,"retired":null}',
  'retired', '2 1798356858217792 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798356858217792"}')
redis.call('ZADD', 'simba:r:history:n', 0, 'nightly', 0, 'report', 0, 'retired')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798356887552,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'report')
redis.call('HSET', 'simba:s:457739a9f336815d28dfca2db6e51562',
  'pid', '9309',
  'client', '0.1.1+records',
  'life', '{until}00000036000000001',
  'ren', '{now}',
  'node', 'old-2',
  'seen', '1798356850014921',
  '=simba.node:3 1798356858217794', '{now}',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:457739a9f336815d28dfca2db6e51562', 3660000)
redis.call('HSET', 'simba:s:7b032bb46947ec9a5d70883bca80b0f9',
  'pid', '9139',
  'client', '0.1.1+records',
  'life', '{until}00000036000000002',
  'ren', '{now}',
  'node', 'old-4',
  'seen', '1798356850014921',
  '=api.s:1 1798356858217792', '{now}',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:7b032bb46947ec9a5d70883bca80b0f9', 3660000)
redis.call('HSET', 'simba:s:ada649343e30254ae6a303e6a70c817a',
  'client', '0.1.1+records',
  '=held 9007199254740995', '{now}',
  'ren', '{now}',
  'node', 'old-1',
  'host', 'vm',
  'pid', '9212',
  'life', '{until}00000036000000002',
  'seen', '1798356850014921',
  '=simba.node:1 1798356858217792', '{now}')
redis.call('PEXPIRE', 'simba:s:ada649343e30254ae6a303e6a70c817a', 3660000)
redis.call('HSET', 'simba:s:f4a30388bc2603526dd51898501cfac2',
  'pid', '9067',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'client', '0.1.1+records',
  'life', '{until}00000036000000001',
  'ren', '{now}',
  'node', 'old-3',
  'seen', '1798356850014921',
  'host', 'vm')
redis.call('PEXPIRE', 'simba:s:f4a30388bc2603526dd51898501cfac2', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '1d91f9b2ccf3a46253ab0b612cf40bda',
  '', '1798356852343283',
  'free', 'e2e00f68cf198da03cc4c8455bdeed69 1')
redis.call('HSET', 'simba:terms',
  '=store', '83e222799d768b07f5438555f1d74189',
  'free', '8a02065f63fe35908a3cdb118597ab5b 9007199254740993',
  'held', 'ada649343e30254ae6a303e6a70c817a 9007199254740995',
  '', '1798356850014921',
  'billing.m:', '79e70277e6a9f9a4301a26b45b1b7bc1 1',
  '=forgotten', '1798356858217791',
  'nightly', '4b97523bd3d311d4cd696db897f2fa0c 1798356858217792',
  'simba.node:3', '457739a9f336815d28dfca2db6e51562 1798356858217794',
  'nightly.p:every_10s', '4b97523bd3d311d4cd696db897f2fa0c 1798356858217792',
  'report', '46b82a1f3bae441f6e70aa9b0f44ac4f 1798356858217792',
  'simba.node:2', '46b82a1f3bae441f6e70aa9b0f44ac4f 1798356858217792',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '46b82a1f3bae441f6e70aa9b0f44ac4f 1798356858217792',
  'report.t:', '46b82a1f3bae441f6e70aa9b0f44ac4f 1798356858217794',
  'retired', '738e6ea85d609150645f1f2c9b2582c8 1798356858217792',
  'retired.p:every_31536000s', '738e6ea85d609150645f1f2c9b2582c8 1798356858217792',
  '=keyed', '1',
  'api.s:', '7b032bb46947ec9a5d70883bca80b0f9 1798356858217792',
  'api.s:1', '7b032bb46947ec9a5d70883bca80b0f9 1798356858217792',
  'simba.node:1', 'ada649343e30254ae6a303e6a70c817a 1798356858217792')
redis.call('HSET', 'simba:waits', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
