-- ARGV: the identity for a store that has none; empty to change nothing. Then 1 to wait after a restart.
-- Returns the identity, whether there is no lease, and with that wait the microseconds since it began.
local terms = P .. 'terms'
local id = redis.call('HGET', terms, '=store')
local leases = redis.call('HLEN', terms) - redis.call('HEXISTS', terms, '') - redis.call('HEXISTS', terms, '=forgotten') - (id and 1 or 0)
if not id and ARGV[1] ~= '' then
  id = ARGV[1]
  redis.call('HSET', terms, '=store', id)
end
return { id or '', leases == 0 and 1 or 0, ARGV[2] == '1' and math.min(since_start(), since_flush(now)) }
