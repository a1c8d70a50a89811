-- ARGV: names. Returns the name and the last claim of each that has one.
local answer = {}
for _, name in ipairs(ARGV) do
  local last = redis.call('HMGET', P .. 'f:' .. name, 'at', 'tok', 'done')
  if last[1] then
    answer[#answer + 1] = { name, unpack(last) }
  end
end
return answer
