-- ARGV: session, lease in microseconds, node, host, pid, client, 1 to wait after a restart
-- Returns nothing, or the server's policy if that can evict any key. Without a limit it evicts none.
local memory = redis.pcall('INFO', 'memory')
local policy = type(memory) == 'string' and string.match(memory, 'maxmemory_policy:(allkeys%S*)')
if policy and not string.find(memory, '\nmaxmemory:0\r', 1, true) then
  return policy
end

if ARGV[7] == '1' and not since_takeover(true) then
  return no_info()
end

local key = P .. 's:' .. ARGV[1]
redis.call('HSETNX', P .. 'terms', '', now)
-- Redis keeps a small hash as a list, and scans it for each field. One long value makes it a hash table for
-- good.
redis.call('HSET', key, 'life', string.rep('0', 65))
redis.call('HSET', key, 'life', string.format('%.0f%016.0f0', now + ARGV[2], ARGV[2]), 'ren', now,
  'seen', string.format('%s %.0f 0', redis.call('HGET', P .. 'terms', ''), now),
  'node', ARGV[3], 'host', ARGV[4], 'pid', ARGV[5], 'client', ARGV[6])

-- Each new session looks at some whose time has come. `live` deletes those that have expired.
local index = P .. 'sessions'
local next_look = string.format('%.0f', now + ARGV[2])
for _, due in ipairs(redis.call('ZRANGEBYLEX', index, '-', string.format('(%.0f', now), 'LIMIT', 0, 16)) do
  redis.call('ZREM', index, due)
  if live(sub(due, 17)) then
    redis.call('ZADD', index, 0, next_look .. sub(due, 17))
  end
end
redis.call('ZADD', index, 0, next_look .. ARGV[1])

sweep(false)
