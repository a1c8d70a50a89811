-- KEYS[1]: a hash. ARGV: token, field and value of each change...
-- Sets the fields and records the token, unless the recorded one is higher. In that case returns the recorded
-- one. Compares tokens as text, first by length, because Lua rounds numbers above 2^53.
local recorded = redis.call('HGET', KEYS[1], 'fencing_token')
if recorded then
  -- Another program has written the field. The caller reports it.
  if not string.match(recorded, '^[1-9]%d*$') then
    return recorded
  end
  if #ARGV[1] < #recorded or (#ARGV[1] == #recorded and ARGV[1] < recorded) then
    return recorded
  end
end
redis.call('HSET', KEYS[1], 'fencing_token', ARGV[1], unpack(ARGV, 2))
return false
