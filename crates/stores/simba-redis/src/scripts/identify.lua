-- ARGV: the identity for a store that has none; empty to change nothing. Then 1 to wait after a restart.
-- Returns the identity, and whether there is no lease. With that wait it also returns the microseconds since
-- the wait began, and whether the server has neither an append-only file nor a replica.
local terms = P .. 'terms'
local id = redis.call('HGET', terms, '=store')
local leases = redis.call('HLEN', terms)
for _, field in ipairs({ '', '=forgotten', '=store', '=master' }) do
  leases = leases - redis.call('HEXISTS', terms, field)
end
if not id and ARGV[1] ~= '' then
  id = ARGV[1]
  redis.call('HSET', terms, '=store', id)
end

local function shows(section, line)
  local info = redis.pcall('INFO', section)
  return type(info) == 'string' and string.find(info, line, 1, true)
end

local age = ARGV[2] == '1' and since_takeover(false)
local is_volatile = age and shows('persistence', 'aof_enabled:0') and shows('replication', 'connected_slaves:0')
return { id or '', leases == 0 and 1 or 0, age and math.min(age, since_flush(now)) or false, is_volatile and 1 or 0 }
