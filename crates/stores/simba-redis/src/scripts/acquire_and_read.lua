-- Follows acquire.lua, which is the function `acquire` here. One script does both, so that a server that
-- lacks one of two scripts cannot run the read first.
-- ARGV: as for acquire.lua, then the names of schedules with spaces between them.
-- Returns the reply of the acquire, and for each schedule its last claim or nothing.
local schedules = table.remove(ARGV)
local acquired = acquire()

local claims = {}
for name in string.gmatch(schedules, '%S+') do
  local last = redis.pcall('HMGET', P .. 'f:' .. name, 'at', 'tok', 'done')
  claims[#claims + 1] = last[1] and last or false
end
return { acquired, claims }
