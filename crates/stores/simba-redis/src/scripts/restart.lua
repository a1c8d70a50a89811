-- A restart, a failover or a flush makes the server forget owners, who work on until their deadlines. So the
-- server grants nothing for one lease duration afterwards. It cannot know whether it has lost anything: a
-- snapshot, an append-only file or a replica looks complete without the last grants.

-- Returns the least number of microseconds since this server became the store's master, which is negative in
-- its first second. Returns nothing if INFO does not show that.
--
-- A server does not know when it was promoted. So the first script that finds a new replication ID takes its
-- own time, and `keeps` it in the field `=master`. A restart and a first replica also change that ID, but
-- leave no former one, and then the start of the process counts.
local function since_takeover(keeps)
  local function info(section)
    local text = redis.pcall('INFO', section)
    return type(text) == 'string' and text or ''
  end

  local replication = info('replication')
  local id = string.match(replication, 'master_replid:(%w+)') or string.match(info('server'), 'run_id:(%w+)') or ''
  local known, since = string.match(redis.call('HGET', P .. 'terms', '=master') or '', '^(%w*) (%d+)$')
  -- A time that lies further ahead means that the clock has stepped back.
  if known == id and id ~= '' and now - since >= -1000000 then
    return now - since
  end

  local uptime = string.match(info('server'), 'uptime_in_seconds:(-?%d+)')
  if not uptime then
    return nil
  end

  local age = (math.max(tonumber(uptime), 0) - 1) * 1000000 + time[2]
  if id ~= '' and not string.find(replication, 'master_replid2:0+\r') then
    age = math.min(age, 0)
  end
  if keeps then
    redis.call('HSET', P .. 'terms', '=master', string.format('%s %.0f', id, now - age))
  end
  return age
end

local function no_info()
  return redis.error_reply('NOINFO this user cannot read the uptime with INFO')
end

-- Returns the age of the store if that is below `enough` and a flush may have preceded it, and otherwise
-- more. The stamp is the time of its first session.
local function since_flush(enough)
  local age = math.abs(now - (redis.call('HGET', P .. 'terms', '') or now))
  local stats = age < enough and redis.pcall('INFO', 'commandstats')
  local has_stats = type(stats) == 'string' and string.find(stats, 'cmdstat_', 1, true)
  return has_stats and not string.find(stats, 'cmdstat_flush', 1, true) and now or age
end
