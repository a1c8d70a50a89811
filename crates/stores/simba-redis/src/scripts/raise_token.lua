-- ARGV: name, the least token that may stay, the new token. Returns the present token.
local name, terms = ARGV[1], terms_of(ARGV[1])
local term = redis.call('HGET', terms, name)
if not term then
  -- The name may be one that was forgotten.
  local floor, new = redis.call('HGET', terms, '=forgotten') or '', ARGV[3]
  if #floor > #new or #floor == #new and floor > new then
    new = floor
  end
  if is_keyed(name) then
    redis.call('HSET', P .. 'terms', '=keyed', 1)
  else
    redis.call('ZADD', P .. 'n', 0, name)
  end
  redis.call('HSET', terms, name, string.rep('0', 32) .. ' ' .. new)
  return new
end
local owner, token, least = string.sub(term, 1, 32), string.sub(term, 34), ARGV[2]
-- Lua rounds numbers above 2^53, so the texts are compared.
if #token > #least or #token == #least and token >= least then
  return token
end
local key, _, life = live(owner)
local since = key and redis.call('HGET', key, '=' .. name .. ' ' .. token)
if since then
  -- The owner loses one term and wins the next, so its version rises.
  redis.call('HDEL', key, '=' .. name .. ' ' .. token)
  local won = string.sub(life, 33) + 1
  redis.call('HSET', key, 'life', string.sub(life, 1, 32) .. won, '=' .. name .. ' ' .. ARGV[3], since)
end
redis.call('HSET', terms, name, owner .. ' ' .. ARGV[3])
return ARGV[3]
