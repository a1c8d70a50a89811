-- The keys that the command of commit c2cbd256 wrote to Redis under populate.sh. {now} stands for the current time in microseconds,
-- {until} for one hour later.
redis.call('HSET', 'simba:f:api.s:', 'at', '1048578', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:billing.m:', 'at', '1048580', 'tok', '1', 'done', '0')
redis.call('HSET', 'simba:f:moving', 'at', '1798521539401', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:moving.p:every_31536000s', 'at', '58933953695710', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:moving.t:', 'at', '3683372107780', 'tok', '1798521499911870', 'done', '0')
redis.call('HSET', 'simba:f:nightly', 'at', '1798521510004', 'tok', '1798521499911869', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_10s', 'at', '58933952762560', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:nightly.p:every_31536000s', 'at', '58933952516062', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:nightly.t:', 'at', '3683372034052', 'tok', '1798521499911870', 'done', '0')
redis.call('HSET', 'simba:f:payroll', 'at', '1798521533404', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:payroll.p:every_31536000s', 'at', '58933953302494', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:payroll.t:', 'at', '3683372099591', 'tok', '1798521499911874', 'done', '0')
redis.call('HSET', 'simba:f:report', 'at', '1798521518401', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', 'at', '58933952909278', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:f:report.t:', 'at', '3683372060676', 'tok', '1798521499911870', 'done', '0')
redis.call('HSET', 'simba:f:retired', 'at', '1798521521459', 'tok', '1798521499911868', 'done', '1')
redis.call('HSET', 'simba:f:retired.p:every_31536000s', 'at', '58933953204190', 'tok', '1798521499911868', 'done', '0')
redis.call('HSET', 'simba:keyed',
  '=sweep', '00000000000000000000000000000000000000000000000001798521554961848',
  '~account=ada@example.com', '6cf2426951dabcb50b3a560e3b89c37c 9007199254740995',
  '~account', '00000000000000000000000000000000 9007199254740995')
redis.call('ZADD', 'simba:n',
  0, 'api.s:',
  0, 'api.s:1',
  0, 'billing.m:',
  0, 'free',
  0, 'held',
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
  0, 'simba.candidate:1',
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:4',
  0, 'simba.candidate:8',
  0, 'simba.node:1',
  0, 'simba.node:2',
  0, 'simba.node:3',
  0, 'simba.node:4',
  0, 'simba.node:5')
redis.call('HSET', 'simba:q:held',
  'swept', '1798521554',
  'f4ec2a50475f01d4dedd5c8a9a82b390', '1',
  'last', '1',
  '1', 'f4ec2a50475f01d4dedd5c8a9a82b390 87f05ab21c11c14086349e0816790b82',
  'first', '0')
redis.call('PEXPIRE', 'simba:q:held', 3660000)
redis.call('HSET', 'simba:q:moving',
  'swept', '1798521542',
  'first', '1',
  'turn', 'e16d14056ed04a4533ee1459e42f9915 1798521549748353',
  'last', '1')
redis.call('PEXPIRE', 'simba:q:moving', 3660000)
redis.call('HSET', 'simba:r:address', 'held', '1 9007199254740995 http://old-1.example')
redis.call('ZADD', 'simba:r:address:n', 0, 'held')
redis.call('HSET', 'simba:r:alert', 'payroll', '1 0 {"condition":"failing","since_ms":1798521533799}')
redis.call('ZADD', 'simba:r:alert:n', 0, 'payroll')
redis.call('HSET', 'simba:r:backfill',
  'payroll', '3 0 [[{"id":6389598237708298624,"scheduled_ms":1580439600000},{"ended":0}]]')
redis.call('ZADD', 'simba:r:backfill:n', 0, 'payroll')
redis.call('HSET', 'simba:r:cancel',
  'payroll', '1 0 {"token":"1798521499911868","scheduled_ms":1798521529400,"started_ms":1798521529227,"by":"vm"}')
redis.call('ZADD', 'simba:r:cancel:n', 0, 'payroll')
redis.call('HSET', 'simba:r:history',
  'payroll', '7 1798521499911868 {"plan":{"pattern":"every 31536000s","since_ms":1798521524903,"installed_ms":null,"token":"1798521499911868","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798521533400,"started_ms":1798521533335,"duration_ms":461,"node":"old-1","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},{"scheduled_ms":1798521529400,"started_ms":1798521529227,"duration_ms":2119,"node":"old-1","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"cancelled","error":"was cancelled","missed":0,"note":"cancelled by vm"},{"scheduled_ms":1580439600000,"started_ms":1798521527167,"duration_ms":409,"node":"old-1","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521527576,"failing_since_ms":null,"failures":1,"retired":null}',
  'moving', '4 1798521499911868 {"plan":{"pattern":"every 31536000s","since_ms":1798521536216,"installed_ms":null,"token":"1798521499911868","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-5","definition":null,"moved":{"at_ms":1798521549567,"next_run_ms":1829088000000}},"runs":[{"scheduled_ms":1798521539400,"started_ms":1798521539412,"duration_ms":3799,"node":"old-5","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521543211,"failing_since_ms":null,"failures":0,"retired":null}',
  'retired', '2 1798521499911868 {"plan":null,"runs":[],"last_success_ms":null,"failing_since_ms":null,"failures":0,"retired":"1798521499911868"}',
  'nightly', '8 1798521499911869 {"plan":{"pattern":"every 10s","since_ms":1798521508000,"installed_ms":1798521507859,"token":"1798521499911869","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"old-1","definition":null},"runs":[{"scheduled_ms":1798521510000,"started_ms":1798521510903,"duration_ms":619,"node":"old-1","token":"1798521499911869","manual":false,"attempt":2,"retries":1,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798521510000,"started_ms":1798521510103,"duration_ms":635,"node":"old-1","token":"1798521499911869","manual":false,"attempt":1,"retries":0,"retried":true,"outcome":"failed","exit_code":3,"error":"ended with code 3","stderr":"disk full","missed":0},{"scheduled_ms":1798521505400,"started_ms":1798521505534,"duration_ms":566,"node":"vm","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521506100,"failing_since_ms":1798521510000,"failures":1,"retired":null,"other_pattern":["every 31536000s",null]}',
  'report', '3 1798521499911868 {"plan":{"pattern":"0 3 * * 1-5 in Europe/Berlin","since_ms":1798521512953,"installed_ms":null,"token":"1798521499911868","spread_ms":null,"initial_delay_ms":null,"timeout_ms":null,"max_restarts":null,"node":"vm","definition":null},"runs":[{"scheduled_ms":1798521518400,"started_ms":1798521518275,"duration_ms":721,"node":"vm","token":"1798521499911868","manual":true,"attempt":1,"retries":0,"outcome":"succeeded","missed":0}],"last_success_ms":1798521518996,"failing_since_ms":null,"failures":0,"retired":null}')
redis.call('ZADD', 'simba:r:history:n', 0, 'moving', 0, 'nightly', 0, 'payroll', 0, 'report', 0, 'retired')
redis.call('HSET', 'simba:r:pause',
  'report', '1 0 {"since_ms":1798521520436,"until_ms":null,"resumed_ms":null,"reason":"database migration","by":"vm"}')
redis.call('ZADD', 'simba:r:pause:n', 0, 'report')
redis.call('HSET', 'simba:r:placement',
  'simba.candidate:4', '1 1798521499911868 offer,10,false,false moving\n',
  'simba.candidate:3', '1 1798521499911868 offer,1,false,false moving\n',
  'simba.candidate:8', '1 1798521499911868 offer,10,false,true moving\n',
  'simba.candidate:1', '1 1798521499911868 offer,1,false,true moving\nmove,e16d14056ed04a4533ee1459e42f9915 moving\n',
  'simba.candidate:2', '1 1798521499911868 offer,1,false,true moving\n')
redis.call('ZADD', 'simba:r:placement:n',
  0, 'simba.candidate:1',
  0, 'simba.candidate:2',
  0, 'simba.candidate:3',
  0, 'simba.candidate:4',
  0, 'simba.candidate:8')
redis.call('HSET', 'simba:r:warnings',
  'payroll', '1 0 [{"node":"old-1","text":"the on_failure hook ended with code 9","at_ms":1798521534346}]')
redis.call('ZADD', 'simba:r:warnings:n', 0, 'payroll')
redis.call('HSET', 'simba:s:6cf2426951dabcb50b3a560e3b89c37c',
  'pid', '27390',
  'node', 'old-3',
  '=~account=ada@example.com 9007199254740995', '{now}',
  'life', '{until}00000036000000001',
  'seen', '1798521497529442',
  'client', '0.1.3+records.cancel',
  'host', 'vm',
  'ren', '{now}')
redis.call('PEXPIRE', 'simba:s:6cf2426951dabcb50b3a560e3b89c37c', 3660000)
redis.call('HSET', 'simba:s:a79b2c4d8d8ab5b2c400deaaaf212db2',
  'pid', '27422',
  'node', 'old-4',
  'life', '{until}00000036000000002',
  'seen', '1798521497529442',
  'client', '0.1.3+records.cancel',
  'host', 'vm',
  '=api.s:1 1798521499911868', '{now}',
  'ren', '{now}')
redis.call('PEXPIRE', 'simba:s:a79b2c4d8d8ab5b2c400deaaaf212db2', 3660000)
redis.call('HSET', 'simba:s:ac205158f14c2fdd5d86aa5ac5745ac2',
  'node', 'old-1',
  'pid', '27470',
  'seen', '1798521497529442',
  'client', '0.1.3+records.cancel',
  'host', 'vm',
  'ren', '{now}',
  '=held 9007199254740995', '{now}',
  'life', '{until}00000036000000002',
  '=simba.node:3 1798521499911868', '{now}')
redis.call('PEXPIRE', 'simba:s:ac205158f14c2fdd5d86aa5ac5745ac2', 3660000)
redis.call('HSET', 'simba:s:e16d14056ed04a4533ee1459e42f9915',
  'node', 'old-6',
  'pid', '26627',
  'seen', '1798521497529442',
  'client', '0.1.3+records.cancel',
  '=simba.node:5 1798521499911868', '{now}',
  'host', 'vm',
  'ren', '{now}',
  'life', '{until}00000036000000003',
  '=simba.candidate:8 1798521499911868', '{now}')
redis.call('PEXPIRE', 'simba:s:e16d14056ed04a4533ee1459e42f9915', 3660000)
redis.call('HSET', 'simba:s:f4ec2a50475f01d4dedd5c8a9a82b390',
  '=simba.node:1 1798521499911870', '{now}',
  'pid', '27545',
  'node', 'old-2',
  'life', '{until}00000036000000001',
  'seen', '1798521497529442',
  'client', '0.1.3+records.cancel',
  'host', 'vm',
  'ren', '{now}')
redis.call('PEXPIRE', 'simba:s:f4ec2a50475f01d4dedd5c8a9a82b390', 3660000)
redis.call('ZADD', 'simba:staging/n', 0, 'free')
redis.call('HSET', 'simba:staging/terms',
  '=store', '70a23bb292e24d6997770fe6ce2b8a19',
  '', '1798521498261626',
  'free', '690d4e383eaaf5d7e68800dabae77c9d 1')
redis.call('HSET', 'simba:terms',
  '=store', 'bb229130b4ba9b4a4d788f8bfc82a46e',
  'free', 'e9371958311496d164fcfcc7006a7f42 9007199254740993',
  'held', 'ac205158f14c2fdd5d86aa5ac5745ac2 9007199254740995',
  '', '1798521497529442',
  'billing.m:', '994db9c8477823b7d3f6ce4eaddfd00b 1',
  '=forgotten', '1798521499911867',
  'nightly', '78f57c8000a7a34f7b99eb7bc5a6a987 1798521499911869',
  'nightly.p:every_31536000s', '4150ba9395432cb68180099d2ed97ddf 1798521499911868',
  'simba.node:4', '9b0ee321649d6b369d7c2d74a2e56565 1798521499911869',
  'nightly.t:', '4150ba9395432cb68180099d2ed97ddf 1798521499911870',
  'nightly.p:every_10s', '78f57c8000a7a34f7b99eb7bc5a6a987 1798521499911868',
  'simba.node:2', '910228ec450313243d79c61190c275e2 1798521499911869',
  'report', '910228ec450313243d79c61190c275e2 1798521499911868',
  'report.p:0_3_:2A_:2A_1-5_in_Europe:2FBerlin', '910228ec450313243d79c61190c275e2 1798521499911868',
  'report.t:', '910228ec450313243d79c61190c275e2 1798521499911870',
  'retired', '9b0ee321649d6b369d7c2d74a2e56565 1798521499911868',
  'retired.p:every_31536000s', '9b0ee321649d6b369d7c2d74a2e56565 1798521499911868',
  'payroll', '03cb42fc1bd87edcd71be19bda56320e 1798521499911868',
  'payroll.p:every_31536000s', '03cb42fc1bd87edcd71be19bda56320e 1798521499911868',
  'simba.node:1', 'f4ec2a50475f01d4dedd5c8a9a82b390 1798521499911870',
  'payroll.t:', '03cb42fc1bd87edcd71be19bda56320e 1798521499911874',
  'moving', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911868',
  'moving.p:every_31536000s', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911868',
  'simba.candidate:3', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911868',
  'moving.t:', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911870',
  'simba.candidate:2', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911868',
  'simba.node:5', 'e16d14056ed04a4533ee1459e42f9915 1798521499911868',
  'simba.candidate:4', 'e16d14056ed04a4533ee1459e42f9915 1798521499911868',
  'simba.candidate:8', 'e16d14056ed04a4533ee1459e42f9915 1798521499911868',
  'simba.candidate:1', 'ab6d0902452731fd1f43dd7c31185f58 1798521499911868',
  '=keyed', '1',
  'api.s:', 'a79b2c4d8d8ab5b2c400deaaaf212db2 1798521499911868',
  'api.s:1', 'a79b2c4d8d8ab5b2c400deaaaf212db2 1798521499911868',
  'simba.node:3', 'ac205158f14c2fdd5d86aa5ac5745ac2 1798521499911868')
redis.call('HSET', 'simba:waits', 'moving', '1', 'held', '1')
redis.call('PEXPIRE', 'simba:waits', 3660000)
