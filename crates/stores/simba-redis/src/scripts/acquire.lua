-- ARGV: session, counter or clock, the channel for calls from queues (empty to join none), how many names are
-- tried once, 1 to wait after a restart, those names, all names...
-- Returns nothing if the session is over, and 0 during the wait of restart.lua. Otherwise a text, followed by
-- the holders if there are any. The text has the version before, and for each name W<token> won, O<token>
-- already its own, H<holder>:<token> held, K<token> free and kept for a waiter, or X no token left.
local id, terms = ARGV[1], P .. 'terms'
local mine, before, life, lease, _, won = live(id)
if not mine then
  return false
end

-- A session can outlast a restart, but not a flush. So one that has won a lease is past the wait for that.
if ARGV[5] == '1' then
  local age = since_takeover(true)
  if not age then
    return no_info()
  elseif age < lease or won == 0 and since_flush(lease) < lease then
    return 0
  end
end

local skipped = 5 + ARGV[4]
local count = #ARGV - skipped
local outcomes, answer = list(count + 1), { '' }
outcomes[1] = before

-- The place of a living session among the holders. The table also remembers it by the session's id, which
-- Redis does not send.
local function holder(owner)
  if answer[owner] == nil then
    local key, _, _, _, left = live(owner)
    if key then
      local who = redis.call('HMGET', key, 'node', 'host', 'pid', 'client')
      answer[#answer + 1] = { left, who[1], who[2], who[3], who[4] }
    end
    answer[owner] = key and #answer - 1 or false
  end
  return answer[owner]
end

-- Those who wait come in the order of their first refusal.
local function join(name)
  -- Removes the places of sessions that are over. Otherwise killed standbys would stay until the next
  -- release.
  local function sweep_queue(queue)
    local fields, first, last = redis.call('HKEYS', queue), nil, nil
    for i, value in ipairs(read(queue, fields)) do
      local at, session = #fields[i] < 32 and tonumber(fields[i]), sub(value, 1, 32)
      local life = at and redis.call('HGET', P .. 's:' .. session, 'life')
      if life and sub(life, 1, 16) - now > 0 then
        first, last = math.min(first or at, at), math.max(last or at, at)
      elseif at then
        redis.call('HDEL', queue, at, session)
      end
    end
    -- A release walks through all numbers between these two.
    redis.call('HSET', queue, 'swept', time[1], 'first', (first or 1) - 1, 'last', last or 0)
  end

  local queue = P .. 'q:' .. name
  local place = redis.call('HMGET', queue, id, 'swept')
  if not place[1] then
    local at = redis.call('HINCRBY', queue, 'last', 1)
    redis.call('HSET', queue, at, id .. ' ' .. ARGV[3], id, at)
  end
  if math.abs(time[1] - (place[2] or 0)) > 1 then
    sweep_queue(queue)
  end
  redis.call('HSET', P .. 'waits', name, 1)
  -- A minute longer than `Ownership::REPLACES_ATTEMPTS_FOR`, during which a standby does not come back.
  for _, key in ipairs({ queue, P .. 'waits' }) do
    redis.call('PEXPIRE', key, math.floor(lease / 1000) + 240000)
  end
end

-- The names that join no queue.
local once = {}
for i = 6, skipped do
  once[ARGV[i]] = true
end

-- What the store knows of the last term of each name, and which of the session's own terms still last.
local names, lasts = list(count), {}
for i = 1, count do
  names[i] = ARGV[skipped + i]
end
local last_terms, keys = read_terms(names)
local counters = keys > 0 and {}
-- The version is twice the number of wins if the session holds no lease.
if before ~= 2 * won then
  local fields, own = list(count), 0
  for i = 1, count do
    local term = last_terms[i]
    if term and sub(term, 1, 32) == id then
      own = own + 1
      fields[own] = '=' .. names[i] .. ' ' .. sub(term, 34)
    end
  end
  local held_since = read(mine, fields)
  for i = 1, own do
    if held_since[i] then
      lasts[string.match(fields[i], '^=(%S+)')] = true
    end
  end
end
local queued = with_queues(names)

-- The time as text, and what is written at the end.
local since = time[1] .. sub('00000' .. time[2], -6)
local new_terms, new_leases, at, floor = list(2 * count), list(2 * count + 2), 1, nil
-- The tokens so far, in case a name comes twice.
local again = count > 1 and {}
for i = 1, count do
  local name, term = names[i], last_terms[i]
  local owner, last = term and sub(term, 1, 32), term and sub(term, 34)
  local held = again and again[name] and 'O' .. again[name]
  local is_key, family = counters and is_keyed(name), nil
  if not owner and not is_key then
    -- The name may be one that was forgotten.
    floor = floor or redis.call('HGET', terms, '=forgotten') or ''
    last = floor
  end
  if held then
    -- The same name was given twice.
  elseif owner == id then
    held = lasts[name] and 'O' .. last
  elseif owner then
    if redis.call('HEXISTS', P .. 's:' .. owner, '=' .. name .. ' ' .. last) == 1 then
      held = holder(owner) and 'H' .. answer[owner] .. ':' .. last
    end
  elseif not is_key and redis.call('ZADD', P .. 'n', 0, name) == 0 then
    -- The record of an earlier term is lost. The new stamp tells its owner to compare.
    redis.call('HSETNX', terms, '', now)
    redis.call('HINCRBY', terms, '', 1)
  end
  if is_key and not held then
    family, last = counter(counters, name)
  end
  if not held and queued[i] then
    -- A free lease may be kept for a session that was called from the queue.
    local queue = P .. 'q:' .. name
    local place = redis.call('HMGET', queue, 'turn', id)
    local called = place[1] and string.sub(place[1], 1, 32)
    -- If more is left than a turn lasts, the clock has stepped back, and the turn is over.
    local left = called and string.sub(place[1], 34) - now or 0
    if called ~= id and left > 0 and left <= TURN and live(called) then
      held = 'K' .. last
    elseif called or place[2] then
      redis.call('HDEL', queue, 'turn', id, place[2] or id)
    end
  end
  local token = not held and next_token(last)
  if token then
    if ARGV[2] == 'clock' and now > (tonumber(last) or 0) then
      token = since
    end
    if family then
      counters[family] = token
    end
    won = won + 1
    new_terms[at], new_leases[at] = name, '=' .. name .. ' ' .. token
    new_terms[at + 1], new_leases[at + 1] = id .. ' ' .. token, since
    at = at + 2
    if again then
      again[name] = token
    end
    held = 'W' .. token
  elseif held and string.find(held, '^[HK]') and ARGV[3] ~= '' and not once[name] then
    join(name)
  end
  outcomes[i + 1] = held or 'X'
end
if at > 1 then
  if counters then
    write_terms(new_terms, counters)
  else
    write('HSET', terms, new_terms)
  end
  new_leases[at], new_leases[at + 1] = 'life', sub(life, 1, 32) .. won
  write('HSET', mine, new_leases)
end
answer[1] = table.concat(outcomes, ' ')
return answer[2] and answer or answer[1]
