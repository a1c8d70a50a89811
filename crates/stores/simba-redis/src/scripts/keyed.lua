-- Keyed locks (C18), for the scripts that need them. Older clients read neither their hash nor their names on
-- the channel.
--
--   <prefix>keyed  hash  `~FAMILY=KEY`: the term of a held key, as in `terms`. `~FAMILY`: the family's last
--                        token, in the same form. `=sweep`: when to look for the keys of dead sessions again
--
-- The field `=keyed` of `terms` says that there are families. Without it a keep-alive does not look at this
-- hash.
local KEYED = P .. 'keyed'

local function terms_of(name)
  return is_keyed(name) and KEYED or P .. 'terms'
end

-- So long a value makes Redis keep a hash table, instead of a list that it scans for each key.
local function plan_sweep(at)
  redis.call('HSET', KEYED, '=sweep', string.format('%065.0f', at))
end

-- Returns the last term of each name, and how many of them are keyed.
local function read_terms(names)
  local keys = 0
  for i = 1, #names do
    keys = keys + (is_keyed(names[i]) and 1 or 0)
  end
  local terms = read(keys == #names and KEYED or P .. 'terms', names)
  if keys > 0 and keys < #names then
    for i, term in ipairs(read(KEYED, names)) do
      terms[i] = terms[i] or term
    end
  end
  return terms, keys
end

-- Returns a key's family and its last token. `counters` has those that this script has read or drawn.
local function counter(counters, name)
  local family = string.match(name, '^[^=]+')
  if not counters[family] then
    local record = redis.call('HGET', KEYED, family)
    if not record then
      redis.call('HSET', P .. 'terms', '=keyed', 1)
      plan_sweep(0)
      -- The family is new, or the hash was lost. Another stamp tells the owners of its keys to compare.
      redis.call('HSETNX', P .. 'terms', '', now)
      redis.call('HINCRBY', P .. 'terms', '', 1)
    end
    counters[family] = sub(record or '', 34)
  end
  return family, counters[family]
end

-- Writes new terms, each after its name, and the counters from which keys have drawn.
local function write_terms(terms, counters)
  local named, keys = {}, list(#terms + 2)
  for i = 1, #terms, 2 do
    local fields = is_keyed(terms[i]) and keys or named
    fields[#fields + 1] = terms[i]
    fields[#fields + 1] = terms[i + 1]
  end
  for family, token in pairs(counters) do
    keys[#keys + 1] = family
    keys[#keys + 1] = '00000000000000000000000000000000 ' .. (token == '' and '1' or token)
  end
  write('HSET', P .. 'terms', named)
  write('HSET', KEYED, keys)
end

-- Deletes the keys of a release that the session owns. Returns them as a list that is also a set.
local function release_keys(id, first)
  local room = #ARGV - first + 1
  local names, tokens, freed = list(room), list(room), list(room)
  for i = first, #ARGV do
    names[#names + 1], tokens[#tokens + 1] = string.match(ARGV[i], '^=(~%S+)( .*)')
  end
  local terms = read(KEYED, names)
  for i = 1, #names do
    if terms[i] == id .. tokens[i] then
      freed[#freed + 1], freed[names[i]] = names[i], true
    end
  end
  write('HDEL', KEYED, freed)
  return freed
end

-- Deletes the keys of sessions that are over. That reads all held keys, so it waits the longer the more there
-- are, unless `at_once`.
local function sweep(at_once)
  local size = redis.call('HLEN', KEYED)
  local pause = 100000 + 1000 * size
  local left = size > 0 and (redis.call('HGET', KEYED, '=sweep') or 0) - now
  if not left or not at_once and left > 0 and left <= pause then
    return
  end
  plan_sweep(now + pause)
  local names, is_over, gone = redis.call('HKEYS', KEYED), {}, {}
  for i, term in ipairs(read(KEYED, names)) do
    if string.find(names[i], '^~.*=') then
      local owner = sub(term, 1, 32)
      if is_over[owner] == nil then
        is_over[owner] = not live(owner)
      end
      gone[#gone + 1] = is_over[owner] and names[i] or nil
    end
  end
  write('HDEL', KEYED, gone)
  -- The queue of a key whose last waiter has crashed expires by itself, and no release follows that would
  -- remove its name.
  for _, name in ipairs(redis.call('HKEYS', P .. 'waits')) do
    if is_keyed(name) and redis.call('HLEN', P .. 'q:' .. name) == 0 then
      redis.call('HDEL', P .. 'waits', name)
    end
  end
end
