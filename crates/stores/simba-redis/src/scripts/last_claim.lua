-- ARGV: name. Returns the last claim, if any.
local last = redis.call('HMGET', P .. 'f:' .. ARGV[1], 'at', 'tok', 'done')
return last[1] and last
