-- ARGV: session. Returns whether it was alive.
allow_when_full()
local key, _, life = live(ARGV[1])
local has_leases = key and redis.call('HLEN', key) > 7
if key then
  -- `live` deletes a session that has expired.
  redis.call('HSET', key, 'life', string.format('%016.0f', 0) .. string.sub(life, 17))
  live(ARGV[1])
end
sweep(has_leases)
return key and 1 or 0
