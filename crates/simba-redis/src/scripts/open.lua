-- ARGV: session, lease in microseconds, node, host, pid, client
local key = P .. 's:' .. ARGV[1]
redis.call('HSETNX', P .. 'terms', '', now)
-- Redis keeps a small hash as a list, and scans it for each field. One long value makes it a hash table for
-- good.
redis.call('HSET', key, 'life', string.rep('0', 65))
redis.call('HSET', key, 'life', string.format('%.0f%016.0f0', now + ARGV[2], ARGV[2]), 'ren', now,
  'seen', string.format('%s %.0f 0', redis.call('HGET', P .. 'terms', ''), now),
  'node', ARGV[3], 'host', ARGV[4], 'pid', ARGV[5], 'client', ARGV[6])
redis.call('PEXPIRE', key, math.floor(ARGV[2] / 1000) + 60000)
sweep(false)
return 1
