-- ARGV: session, the names with spaces between them, `=<name> <token>` for each lease...
-- Answers nothing if the session is over; the version before, if each lease was freed; or the versions before
-- and after, and the names that were freed.
local mine, before = live(ARGV[1])
if not mine then
  return false
end
local count, ended = #ARGV - 2, write('HDEL', mine, ARGV, 3)
local keys = string.find(ARGV[2], '~', 1, true) and release_keys(ARGV[1], 3)
local freed = {}
if ended == count and (not keys or #keys == count) and not has_queues() then
  tell_all(keys and 0 or count, ARGV[2])
elseif ended > 0 then
  local seen = {}
  for i = 3, #ARGV do
    local name, token = string.match(ARGV[i], '^=(%S+)( .*)')
    -- If some terms had ended before, their leases may have new owners.
    if not seen[name] and (ended == count or keys and keys[name] or redis.call('HGET', P .. 'terms', name) == ARGV[1] .. token) then
      seen[name], freed[#freed + 1] = true, name
    end
  end
  publish(freed)
end
return ended == count and before or { before, before + ended, freed }
