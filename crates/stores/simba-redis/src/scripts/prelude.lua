-- Precedes every script. KEYS[1] is the prefix of all keys, which share one slot in a Cluster. No key has
-- just that name, so a server that is handing over the slot refuses the call.
--
--   <prefix>s:<session>  hash   life: expiry and lease time in microseconds, 16 digits each, then how many
--                               leases the session ever won; ren: time of the last renewal; seen: the stamp
--                               with which it has compared its leases, then the time and the cursor of their
--                               last verification; node, host, pid, client; for each of its leases a field
--                               `=<name> <token>` with the time of the acquire
--   <prefix>sessions     zset   for each session the time at which open.lua looks at it next, then its id
--   <prefix>terms        hash   the last term of each name: `<session> <token>`. Only forget.lua deletes it,
--                               so no token repeats. The field with the empty name is a stamp: a new one
--                               means that records were lost. The field `=store`, which is no name, is the
--                               identity of the store: it is lost with the tokens, and only with them. The
--                               field `=forgotten` is above all tokens that forget.lua has deleted. The field
--                               `=master` says which server has the store, and since when: see restart.lua
--   <prefix>n            zset   all names, in their order
--   <prefix>f:<name>     hash   at, tok, done: the last claim of a schedule. Never deleted
--   <prefix>r:<kind>     hash   the records of one kind, by name: `<version> <token> <text>`. Never deleted
--   <prefix>r:<kind>:n   zset   their names, in their order
--   <prefix>q:<name>     hash   who waits for a lease, in a queue: last, the number of the last one who came;
--                               first, that of the last one who was called; for each who waits `<number>`
--                               with its session and channel, and `<session>` with its number; turn: the
--                               session that was called, and until when the lease is kept for it; swept: the
--                               second in which the places of dead sessions were last removed
--   <prefix>waits        hash   a field for each name that has a queue. It may be missing after a long time;
--                               then all hear of a release
--   <prefix>freed        channel  names of released leases for which nobody waits in a queue; an empty
--                                 message stands for a large session
--   <prefix>turn:<id>    channel  calls for the sessions of one client: session, 0 if it is its turn or 1 if
--                                 it is the next, and name
--
-- A session is alive while its hash exists and its expiry lies in the future. The first script that finds it
-- expired deletes it, so a clock that steps back cannot revive it. The key has no time to live, because the
-- `volatile` policies evict such keys.
--
-- A lease is held while the session of its last term is alive and has the field for it. Nothing else records
-- that. So the end of a session frees all its leases at once. The version follows from the number of fields,
-- so a field that a person deletes changes it too.
--
-- Calls of the server, lists in the reply, and numbers that become text make a script slow. That is why
-- `life` is one text. Each call also builds all its functions and tables again. So script.rs leaves out the
-- functions that a script does not call, and what only one function needs is defined inside it.
local P = KEYS[1]
local sub = string.sub
local time = redis.pcall('TIME')
if time.err then
  return redis.error_reply('NOTIME ' .. time.err)
end
-- Lua holds microseconds exactly until the year 2255.
local now = time[1] * 1000000 + time[2]
-- How long a free lease is kept for the session that was called, in microseconds.
local TURN = 100000

-- Calls of the server take most of a script's time. So a script reads and writes the records of all its names
-- at once, in parts, because Lua passes on no more than some thousand arguments.
local PART = 2000

-- Returns the values of all `fields` of a hash; false for each that it has not.
local function read(key, fields)
  if fields[1] and #fields <= PART then
    return redis.call('HMGET', key, unpack(fields))
  end
  local values = {}
  for from = 1, #fields, PART do
    for _, value in ipairs(redis.call('HMGET', key, unpack(fields, from, math.min(from + PART - 1, #fields)))) do
      values[#values + 1] = value
    end
  end
  return values
end

-- Calls HSET or HDEL with the items of a list, from the `first` on. Returns the sum of the replies.
local function write(command, key, items, first)
  local sum, size = 0, #items
  for from = first or 1, size, PART do
    local to = from + PART - 1
    sum = sum + redis.call(command, key, unpack(items, from, to < size and to or size))
  end
  return sum
end

-- Returns an empty list with room for so many items. Lua would copy a growing one several times.
local function list(room)
  return room > 4 and { unpack({}, 1, math.min(room, PART)) } or { nil, nil, nil, nil }
end

-- For scripts that need no more memory. A full server refuses HSET only as the first write of a script, and
-- never refuses HDEL. No hash has this field.
local function allow_when_full()
  redis.call('HDEL', P .. 'terms', '=')
end

-- Whether a name begins with `~`; see keyed.lua.
local function is_keyed(name)
  return string.byte(name) == 126
end

local function has_queues()
  return redis.call('HLEN', P .. 'waits') > 0
end

-- Returns for each name whether it has a queue. Usually none has one, and a batch need not look for each.
local function with_queues(names)
  if names[2] and not has_queues() then
    return {}
  end
  return read(P .. 'waits', names)
end

-- Tells everybody of so many released leases, in one message. A user without the right to the channels can
-- still use leases.
local function tell_all(count, names)
  if count > 0 then
    redis.pcall('PUBLISH', P .. 'freed', names)
  end
end

-- Calls those who wait for released leases, and tells everybody of the others.
local function publish(names)
  -- Calls the first living session in the queue of a free lease, and tells the next one. Returns whether
  -- there is one. The server knows who listens, so a process that was killed is passed over at once.
  local function call_next(name)
    local queue = P .. 'q:' .. name
    local ends = redis.call('HMGET', queue, 'last', 'first')
    local function hears(who, rank)
      local heard = redis.pcall('PUBLISH', P .. 'turn:' .. sub(who, 34), sub(who, 1, 32) .. rank .. name)
      return type(heard) == 'number' and heard > 0
    end
    -- Returns the next place of a living session, and removes those before it. With a rank, the session
    -- must also hear that call.
    local function after(place, rank)
      for at = place + 1, tonumber(ends[1] or 0) do
        local who = redis.call('HGET', queue, at)
        if who then
          local life = redis.call('HGET', P .. 's:' .. sub(who, 1, 32), 'life')
          if life and sub(life, 1, 16) - now > 0 and (not rank or hears(who, rank)) then
            return at, who
          end
          redis.call('HDEL', queue, at, sub(who, 1, 32))
        end
      end
    end
    local at, who = after(ends[2] or 0)
    while at do
      -- The server writes to its clients in reverse order, so the urgent call comes last.
      local next_at, next_who = after(at, ' 1 ')
      redis.call('HDEL', queue, at, sub(who, 1, 32))
      if hears(who, ' 0 ') then
        redis.call('HSET', queue, 'first', at, 'turn', sub(who, 1, 33) .. string.format('%.0f', now + TURN))
        return true
      end
      at, who = next_at, next_who
    end
    redis.call('UNLINK', queue)
    redis.call('HDEL', P .. 'waits', name)
    return false
  end

  local free, queued = {}, with_queues(names)
  for i = 1, #names do
    if not (queued[i] and call_next(names[i])) and not is_keyed(names[i]) then
      free[#free + 1] = names[i]
    end
  end
  tell_all(#free, table.concat(free, ' '))
end

-- Returns a living session: its key, version, life, lease time, the time left, and how many leases it ever
-- won. Deletes an expired one.
-- If more than the lease time is left, the clock has stepped back. The session then gets one lease time from
-- now: otherwise a dead owner would keep its leases for the length of the step.
local function live(id)
  local key = P .. 's:' .. id
  local life = redis.call('HGET', key, 'life')
  if not life then
    return nil
  end
  local left, lease = sub(life, 1, 16) - now, tonumber(sub(life, 17, 32))
  if left <= 0 then
    local names = {}
    -- One message stands for many names, so they need not be read. Seven fields are no leases.
    if redis.call('HLEN', key) > 7 + 64 then
      names = { '' }
    else
      for _, field in ipairs(redis.call('HKEYS', key)) do
        names[#names + 1] = string.match(field, '^=(%S+)')
      end
    end
    redis.call('UNLINK', key)
    publish(names)
    return nil
  end
  if left > lease then
    left, life = lease, string.format('%.0f', now + lease) .. string.sub(life, 17)
    allow_when_full()
    redis.call('HSET', key, 'life', life)
  end
  -- The version counts each lease that was won and each that was lost.
  local won = tonumber(sub(life, 33))
  return key, 2 * won + 7 - redis.call('HLEN', key), life, lease, left, won
end
