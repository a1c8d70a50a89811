-- ARGV: session, known version (none if it is unknown)
-- Returns nothing if the session is over. Otherwise the lease time, and if the caller's version is not the
-- present one, the version and the name and token of each lease.
local mine, version, life, lease = live(ARGV[1])
if not mine then
  return false
end
-- This write comes first, because a full server accepts it, and then also the later writes of the script.
redis.call('PEXPIRE', mine, math.floor(lease / 1000) + 60000)
redis.call('HSET', mine, 'life', string.format('%.0f', now + lease) .. string.sub(life, 17), 'ren', now)
-- Another stamp means that records were lost, by an eviction or by hand, so others may own the session's
-- leases.
local terms = P .. 'terms'
local stamp, has_families = unpack(redis.call('HMGET', terms, '', '=keyed'))
if has_families then
  sweep(false)
end
local whole = stamp == redis.call('HGET', mine, 'seen')
if whole and version == tonumber(ARGV[2]) then
  return { lease }
end
if not whole then
  redis.call('HSETNX', terms, '', now)
  redis.call('HSET', mine, 'seen', redis.call('HGET', terms, ''))
end
-- Without a version the caller verifies its leases: the stamp does not show that a single term was deleted.
local trusts = whole and ARGV[2]
local answer = { lease, 0 }
for _, field in ipairs(redis.call('HKEYS', mine)) do
  local name, token = string.match(field, '^=(%S+) (%d+)$')
  if name and (trusts or redis.call('HGET', terms_of(name), name) == ARGV[1] .. ' ' .. token) then
    answer[#answer + 1] = name
    answer[#answer + 1] = token
  elseif name then
    redis.call('HDEL', mine, field)
    version = version + 1
  end
end
answer[2] = version
return answer
