-- ARGV: name, token, planned instant. Returns whether this token has claimed that instant last.
local key = P .. 'f:' .. ARGV[1]
local last = redis.call('HMGET', key, 'at', 'tok')
if last[1] ~= ARGV[3] or last[2] ~= ARGV[2] then
  return 0
end
allow_when_full()
redis.call('HSET', key, 'done', '1')
return 1
