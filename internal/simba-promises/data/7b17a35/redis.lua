-- The keys that the command of commit 7b17a35 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798256650004', 'tok', '1798256641765755', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58925273656518', 'tok', '1798256641765755', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798256655401', 'tok', '1798256641765755', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58925273918662', 'tok', '1798256641765755', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3682829621252', 'tok', '1798256641765757', 'done', '0')
redis.call('ZADD', 'simba:n',
  0, 'billing.m:',
  0, 'free',
  0, 'held',
  0, 'nightly',
  0, 'nightly.p:every_10s',
  0, 'report',
  0, 'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin',
  0, 'report.t:',
  0, 'simba.node:2',
  0, 'simba.node:4')
redis.call('HSET', 'simba:q:held',
  '1', 'aa91f1256a2a38da5735135d32871d54 24d2231d3059efd7fb7f72ebc08a8e74',
  'last', '1',
  'aa91f1256a2a38da5735135d32871d54', '1')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:s:aa91f1256a2a38da5735135d32871d54',
  'life', '{until}00000036000000001',
  'ren', '{now}',
  'seen', '1798256640775793',
  'node', 'old-2',
  'host', 'vm',
  'pid', '31310',
  'client', '0.1.0',
  '=simba.node:4 1798256641765755', '{now}')
redis.call('PEXPIRE', 'simba:s:aa91f1256a2a38da5735135d32871d54', 3660000)
redis.call('HSET', 'simba:s:e1da30cc9f91dfe0d2dbc5e13c81ca9f',
  'life', '{until}00000036000000002',
  'ren', '{now}',
  'seen', '1798256640775793',
  'node', 'old-1',
  'host', 'vm',
  'pid', '31201',
  'client', '0.1.0',
  '=held 9007199254740995', '{now}',
  '=simba.node:2 1798256641765757', '{now}')
redis.call('PEXPIRE', 'simba:s:e1da30cc9f91dfe0d2dbc5e13c81ca9f', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '2848f0d87558a3354475c7df81aecb35',
  '', '1798256641139153',
  'free', '60ba13ed317006bc17ec06c953ea8771 1')
redis.call('HSET', 'simba:terms',
  '=store', 'c328b5173a8e6ed3d345e80e8b71316e',
  'free', '03d7d90d9adf4670ade6975bb67a29ae 9007199254740993',
  'held', 'e1da30cc9f91dfe0d2dbc5e13c81ca9f 9007199254740995',
  '', '1798256640775793',
  'billing.m:', '0502e47ebba9b530e8d3294defc12065 1',
  '=forgotten', '1798256641765754',
  'nightly', '00ef89c9d24bf8ef05173d135294277b 1798256641765755',
  'nightly.p:every_10s', '00ef89c9d24bf8ef05173d135294277b 1798256641765755',
  'simba.node:2', 'e1da30cc9f91dfe0d2dbc5e13c81ca9f 1798256641765757',
  'report', '9731d5a2e1d3c483ab8d4d6ad03f8a10 1798256641765755',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '9731d5a2e1d3c483ab8d4d6ad03f8a10 1798256641765755',
  'report.t:', '9731d5a2e1d3c483ab8d4d6ad03f8a10 1798256641765757',
  'simba.node:4', 'aa91f1256a2a38da5735135d32871d54 1798256641765755')
redis.call('HSET', 'simba:waits', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
