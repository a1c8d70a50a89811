-- ARGV: name, token. Returns F and the raised token, O and the token of another term, or N if the lease is
-- free.
local name, terms = ARGV[1], terms_of(ARGV[1])
local term = redis.call('HGET', terms, name) or ''
local key, token = live(string.sub(term, 1, 32)), string.sub(term, 34)
local field = '=' .. name .. ' ' .. token
if not key or redis.call('HEXISTS', key, field) == 0 then
  return { 'N' }
end
if token ~= ARGV[2] then
  return { 'O', token }
end
-- The last token cannot rise. The lease is freed all the same, and nobody can acquire it again.
token = next_token(token) or token
if is_keyed(name) then
  redis.call('HDEL', terms, name)
else
  redis.call('HSET', terms, name, string.sub(term, 1, 33) .. token)
end
redis.call('HDEL', key, field)
publish({ name })
return { 'F', token }
