-- ARGV: session, 1 to wait after a restart, known version (none if it is unknown)
-- Returns nothing if the session is over. Otherwise the lease duration, and if the caller's version is not
-- the present one, the version and the name and token of each lease.
local mine, version, life, lease, left = live(ARGV[1])
if not mine then
  return false
end

allow_when_full()
redis.call('HSET', mine, 'life', string.format('%.0f', now + lease) .. string.sub(life, 17), 'ren', now)

-- The wait after a failover then begins now, and not with the next acquire.
if ARGV[2] == '1' then
  since_takeover(true)
end

local terms = P .. 'terms'
local stamp, has_families = unpack(redis.call('HMGET', terms, '', '=keyed'))
if has_families then
  sweep(false)
end

local seen, verified_at, cursor = string.match(redis.call('HGET', mine, 'seen') or '', '^(%S+) (%d+) (%d+)$')

local function record_verification(next_cursor)
  redis.call('HSET', mine, 'seen', string.format('%s %.0f %s', redis.call('HGET', terms, ''), now, next_cursor))
end

-- Removes the leases among `fields` whose term is gone, or belongs to another session.
local function remove_lost(fields)
  local names = {}
  local tokens = {}
  for _, field in ipairs(fields) do
    names[#names + 1], tokens[#tokens + 1] = string.match(field, '^=(%S+)( %d+)$')
  end

  for i, term in ipairs((read_terms(names))) do
    if term ~= ARGV[1] .. tokens[i] then
      version = version + redis.call('HDEL', mine, '=' .. names[i] .. tokens[i])
    end
  end
end

-- The stamp does not show that a single term was deleted. So a caller with at most this many leases verifies
-- them by naming no version. More would block the server, so the script checks this many per lease duration.
local VERIFIED = 1000

local function verify_next_part()
  local held = 2 * sub(life, 33) - version
  -- Half a renew interval more selects the keep-alive that is nearest to the due time.
  local durations = (math.abs(now - verified_at) + (lease - left) / 2) / lease
  if held <= VERIFIED or durations < 1 then
    return
  end

  local page = redis.pcall('HSCAN', mine, cursor, 'COUNT', VERIFIED)
  if not page.err then
    remove_lost(page[2])
    record_verification(page[1])
  elseif durations >= held / VERIFIED then
    -- The grants of older versions lack HSCAN.
    remove_lost(redis.call('HKEYS', mine))
    record_verification(0)
  end
end

-- Another stamp means that records were evicted or deleted, so others may own the session's leases.
if stamp == seen and ARGV[3] then
  verify_next_part()
  if version == tonumber(ARGV[3]) then
    return { lease }
  end
else
  redis.call('HSETNX', terms, '', now)
  remove_lost(redis.call('HKEYS', mine))
  record_verification(0)
end

local answer = { lease, version }
for _, field in ipairs(redis.call('HKEYS', mine)) do
  answer[#answer + 1], answer[#answer + 2] = string.match(field, '^=(%S+) (%d+)$')
end
return answer
