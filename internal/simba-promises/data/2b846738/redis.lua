-- The keys that the command of commit 2b846738 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798430270004', 'tok', '1798430259829125', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58930962971555', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58930962777124', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3683185172484', 'tok', '1798430259829126', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798430276401', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58930963137572', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683185195012', 'tok', '1798430259829126', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798430278283', 'tok', '1798430259829124', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58930963366948', 'tok', '1798430259829124', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '~account=ada@example.com', 'dd86423541752f2de17d84bc10c031b0 9007199254740995',
  '~account', '00000000000000000000000000000000 9007199254740995',
  '=sweep', '00000000000000000000000000000000000000000000000001798430281157499')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
  0, 'billing.m:',
  0, 'free',
  0, 'held',
  0, 'nightly',
  0, 'nightly.p:every_10s',
  0, 'nightly.p:every_31536000s',
  0, 'nightly.t:',
  0, 'report',
  0, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  0, 'report.t:',
  0, 'retired',
  0, 'retired.p:every_31536000s',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:5')
redis.call('HSET', 'simba:q:held',
  '9df70e10e97e3584fa213a888eed703c', '1',
  'swept', '1798430281',
  '1', '9df70e10e97e3584fa213a888eed703c 3dbba9caee8628bfa855ad1fd1766481',
  'last', '1',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:history',
  'retired', '2 1798430259829124 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798430259829124"}',
  'nightly', '8 1798430259829125 {"plan":{"pattern":"every 10s","since_ms":1798430266626,"installed_ms":1798430266561,"token":"1798430259829125","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798430270000,"started_ms":1798430270468,"duration_ms":437,"node":"old-1","token":"1798430259829125","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798430270000,"started_ms":1798430270021,"duration_ms":313,"node":"old-1","token":"1798430259829125","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798430265400,"started_ms":1798430265451,"duration_ms":276,"node":"vm","token":"1798430259829124","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798430265727,"failing_since_ms":1798430270000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}',
  'report', '3 1798430259829124 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798430271323,"installed_ms":null,"token":"1798430259829124","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null},"runs":[{"scheduled_ms":1798430276400,"started_ms":1798430276576,"duration_ms":484,"node":"vm","token":"1798430259829124","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798430277060,"failing_since_ms":null,"failures":0,"retired":null}')
redis.call('ZADD', 'simba:r:history:n', 0, 'nightly', 0, 'report', 0, 'retired')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798430278002,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'report')
redis.call('HSET', 'simba:s:1c03a4c35a98407b04cd1762de5ce805',
  'host', 'vm',
  'pid', '4694',
  'seen', '1798430258546548',
  'client', '0.1.2+records',
  'node', 'old-1',
  'life', '{until}00000036000000002',
  'ren', '{now}',
  '=held 9007199254740995', '{now}',
  '=simba.node:3 1798430259829124', '{now}')
redis.call('PEXPIRE', 'simba:s:1c03a4c35a98407b04cd1762de5ce805', 3660000)
redis.call('HSET', 'simba:s:22df08aa85c55a737d1e7d326d38acda',
  'life', '{until}00000036000000002',
  '=api.s:1 1798430259829124', '{now}',
  'pid', '4658',
  'host', 'vm',
  'ren', '{now}',
  'seen', '1798430258546548',
  'client', '0.1.2+records',
  'node', 'old-4')
redis.call('PEXPIRE', 'simba:s:22df08aa85c55a737d1e7d326d38acda', 3660000)
redis.call('HSET', 'simba:s:9df70e10e97e3584fa213a888eed703c',
  'life', '{until}00000036000000001',
  'pid', '4807',
  'host', 'vm',
  '=simba.node:5 1798430259829124', '{now}',
  'ren', '{now}',
  'seen', '1798430258546548',
  'client', '0.1.2+records',
  'node', 'old-2')
redis.call('PEXPIRE', 'simba:s:9df70e10e97e3584fa213a888eed703c', 3660000)
redis.call('HSET', 'simba:s:dd86423541752f2de17d84bc10c031b0',
  'life', '{until}00000036000000001',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'pid', '4601',
  'host', 'vm',
  'ren', '{now}',
  'seen', '1798430258546548',
  'client', '0.1.2+records',
  'node', 'old-3')
redis.call('PEXPIRE', 'simba:s:dd86423541752f2de17d84bc10c031b0', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', 'c3f98fabf78d01fb0c5ba407c391ed67',
  '', '1798430258771454',
  'free', '564b4ae547e96ba5d848682c8b5fcdb5 1')
redis.call('HSET', 'simba:terms',
  '=store', '51c2f6cf3ad8f042b4f0c95e0655d88b',
  'free', 'b182e61f8d12315f78057f543765a2eb 9007199254740993',
  'held', '1c03a4c35a98407b04cd1762de5ce805 9007199254740995',
  '', '1798430258546548',
  'billing.m:', '2b3808619309a83539db660968d5bcb4 1',
  '=forgotten', '1798430259829123',
  'nightly', '009c671f79f62fafaed962ab9f38eb73 1798430259829125',
  'nightly.p:every_31536000s', '8e70e394a6f649a81dfc15cab562a15c 1798430259829124',
  'simba.node:1', '8e70e394a6f649a81dfc15cab562a15c 1798430259829124',
  'nightly.t:', '8e70e394a6f649a81dfc15cab562a15c 1798430259829126',
  'simba.node:4', '456371f6a2359697155807b71fa722a9 1798430259829125',
  'nightly.p:every_10s', '009c671f79f62fafaed962ab9f38eb73 1798430259829124',
  'report', '456371f6a2359697155807b71fa722a9 1798430259829124',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '456371f6a2359697155807b71fa722a9 1798430259829124',
  'report.t:', '456371f6a2359697155807b71fa722a9 1798430259829126',
  'retired', '0dcdcc07802874bc7dcb29dd3fc9caf2 1798430259829124',
  'simba.node:2', '0dcdcc07802874bc7dcb29dd3fc9caf2 1798430259829124',
  'retired.p:every_31536000s', '0dcdcc07802874bc7dcb29dd3fc9caf2 1798430259829124',
  '=keyed', '1',
  'api.s:', '22df08aa85c55a737d1e7d326d38acda 1798430259829124',
  'api.s:1', '22df08aa85c55a737d1e7d326d38acda 1798430259829124',
  'simba.node:3', '1c03a4c35a98407b04cd1762de5ce805 1798430259829124',
  'simba.node:5', '9df70e10e97e3584fa213a888eed703c 1798430259829124')
redis.call('HSET', 'simba:waits', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
