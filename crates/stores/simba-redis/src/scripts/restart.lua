-- A restart or a flush makes the server forget owners, who work on until their deadlines. So the server
-- grants nothing for one lease duration after either. It cannot know whether a restart lost anything: a
-- snapshot or an append-only file looks complete without its last grants.

-- Returns the least number of microseconds since the server started, which is negative in its first second.
-- A user who may not run INFO sees no restart.
local function since_start()
  local info = redis.pcall('INFO', 'server')
  local uptime = type(info) == 'string' and string.match(info, 'uptime_in_seconds:(%d+)')
  return uptime and (uptime - 1) * 1000000 + time[2] or now
end

-- Returns the age of the store if that is below `enough` and a flush may have preceded it, and otherwise
-- more. The stamp is the time of its first session.
local function since_flush(enough)
  local age = math.abs(now - (redis.call('HGET', P .. 'terms', '') or now))
  local stats = age < enough and redis.pcall('INFO', 'commandstats')
  local has_stats = type(stats) == 'string' and string.find(stats, 'cmdstat_', 1, true)
  return has_stats and not string.find(stats, 'cmdstat_flush', 1, true) and now or age
end
