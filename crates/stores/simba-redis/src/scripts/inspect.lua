-- ARGV: prefix of the names, last name of the previous page (empty for none), number of leases.
-- Returns a list for each lease: name, token, and if it is held: session, node, host, pid, client, and in
-- microseconds the time since it was acquired, the time since the last renewal, and the time left.
local from = '[' .. ARGV[1]
if ARGV[2] ~= '' and ARGV[2] >= ARGV[1] then
  from = '(' .. ARGV[2]
end
-- After every name with this prefix: no name has a byte of 255.
local behind = '(' .. ARGV[1] .. '\255'
local wanted, answer, names = tonumber(ARGV[3]), {}, nil
-- Keyed locks have no index. The client sorts them, and picks its page.
local keys = is_keyed(ARGV[1]) and {}
for _, name in ipairs(keys and redis.call('HKEYS', KEYED) or {}) do
  keys[#keys + 1] = sub(name, 1, #ARGV[1]) == ARGV[1] and name or nil
end
-- Names without a record do not count: only the last page may be short.
repeat
  names = keys or redis.call('ZRANGEBYLEX', P .. 'n', from, behind, 'LIMIT', 0, wanted - #answer)
  for _, name in ipairs(names) do
    local term = redis.call('HGET', terms_of(name), name)
    if term then
      local owner, token = string.sub(term, 1, 32), string.sub(term, 34)
      local one, key, _, _, _, left = { name, token }, live(owner)
      local s = key and redis.call('HMGET', key, '=' .. name .. ' ' .. token, 'ren', 'node', 'host', 'pid', 'client')
      if s and s[1] then
        one = { name, token, owner, s[3], s[4], s[5], s[6], math.max(now - s[1], 0), math.max(now - s[2], 0), left }
      end
      answer[#answer + 1] = one
    end
    from = '(' .. name
  end
until keys or #names == 0 or #answer == wanted
return answer
