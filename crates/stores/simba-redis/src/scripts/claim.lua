-- ARGV: session, name, token, planned instant in milliseconds, 1 to repeat an instant that another term has
-- not finished.
-- Returns nothing if the session does not own the lease with that token, G if it may run, or the claim that
-- prevents it.
local name, token, planned = ARGV[2], ARGV[3], tonumber(ARGV[4])
local mine = live(ARGV[1])
if not mine or redis.call('HEXISTS', mine, '=' .. name .. ' ' .. token) == 0 then
  return false
end
local key = P .. 'f:' .. name
local last = redis.call('HMGET', key, 'at', 'tok', 'done')
if last[1] then
  local at = tonumber(last[1])
  local same_term = last[2] == token
  -- Compared as text, because Lua rounds large numbers.
  local earlier = #token < #last[2] or #token == #last[2] and token < last[2]
  local unfinished = planned == at and last[3] == '0' and (same_term or ARGV[5] == '1')
  if earlier or not (planned > at or unfinished) then
    return last
  end
end
redis.call('HSET', key, 'at', ARGV[4], 'tok', token, 'done', '0')
return { 'G' }
