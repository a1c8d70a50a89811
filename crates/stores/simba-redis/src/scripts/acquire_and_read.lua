-- Follows acquire.lua, which is the function `acquire` here. One script does both, so that a server that
-- lacks one of two scripts cannot run the read first.
-- ARGV: as for acquire.lua, then the names of schedules with spaces between them.
-- Returns the reply of the acquire, and for each schedule its last claim: an empty list if it has none, and
-- nothing if the read has failed.
local schedules = table.remove(ARGV)
local acquired = acquire()

local claims = {}
for name in string.gmatch(schedules, '%S+') do
  local last = redis.pcall('HMGET', P .. 'f:' .. name, 'at', 'tok', 'done')
  claims[#claims + 1] = not last.err and (last[1] and last or {})
end
return { acquired, claims }
