-- ARGV: kind, names. Returns the name and the value of each record that exists.
local names, answer = { unpack(ARGV, 2) }, {}
for i, value in ipairs(read(P .. 'r:' .. ARGV[1], names)) do
  if value then
    answer[#answer + 1] = { names[i], value }
  end
end
return answer
