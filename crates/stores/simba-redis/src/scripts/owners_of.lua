-- ARGV: names. Returns for each lease that is held its name and token, then its owner's session, version and
-- time left.
local answer, owners = {}, {}
for i, term in ipairs(read(P .. 'terms', ARGV)) do
  local id, token = string.match(term or '', '^(%x+) (%d+)$')
  if id and redis.call('HEXISTS', P .. 's:' .. id, '=' .. ARGV[i] .. ' ' .. token) == 1 then
    owners[id] = owners[id] or { live(id) }
    local key, version, _, _, left = unpack(owners[id])
    if key then
      answer[#answer + 1] = { ARGV[i], token, id, version, left }
    end
  end
end
return answer
