-- ARGV: kind, prefix of the names, last name of the previous page (empty for none), number of records.
-- Returns the name and the value of each record.
local key, from = P .. 'r:' .. ARGV[1], '[' .. ARGV[2]
if ARGV[3] ~= '' and ARGV[3] >= ARGV[2] then
  from = '(' .. ARGV[3]
end
local names = redis.call('ZRANGEBYLEX', key .. ':n', from, '(' .. ARGV[2] .. '\255', 'LIMIT', 0, ARGV[4])
local answer = {}
for i, value in ipairs(read(key, names)) do
  if value then
    answer[#answer + 1] = { names[i], value }
  end
end
return answer
