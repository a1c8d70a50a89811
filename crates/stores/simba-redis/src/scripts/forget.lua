-- ARGV: prefix of the names, last name of the previous page (empty for none), number of names, the least time
-- since the last acquire in microseconds, 1 to only count.
-- Returns P, how many names can go, how many free ones have a token that tells no time, and the last name if
-- more may follow. Or C, and a lease whose owner counts its tokens, with its node, host, pid and client.
--
-- With `tokens=clock` a token is the time of the acquire. An acquire comes before this script and makes the
-- record new, or after it and finds none. Then the next token is above `=forgotten`, the time of this script.
-- With `tokens=counter` a name in use can look old. The owner of a lease shows whether it counts: its token
-- is lower than the time of the acquire, which its session has beside it.
local from = '[' .. ARGV[1]
if ARGV[2] ~= '' and ARGV[2] >= ARGV[1] then
  from = '(' .. ARGV[2]
end
local names = redis.call('ZRANGEBYLEX', P .. 'n', from, '(' .. ARGV[1] .. '\255', 'LIMIT', 0, ARGV[3])
local gone, undated = 0, 0
for _, name in ipairs(names) do
  -- A name whose record was lost stays, since it tells the next owner of the loss.
  local term = redis.call('HGET', P .. 'terms', name)
  if term then
    local owner, token = live(string.sub(term, 1, 32)), string.sub(term, 34)
    local since = owner and redis.call('HGET', owner, '=' .. name .. ' ' .. token)
    if since then
      if #token < #since or #token == #since and token < since then
        local who = redis.call('HMGET', owner, 'node', 'host', 'pid', 'client')
        return { 'C', name, who[1], who[2], who[3], who[4] }
      end
    elseif redis.call('HLEN', P .. 'q:' .. name) == 0 and redis.call('HLEN', P .. 'f:' .. name) == 0 then
      -- From the start of 2020 until now.
      if #token ~= 16 or token < '1577836800000000' or token - now > 0 then
        undated = undated + 1
      elseif now - token >= tonumber(ARGV[4]) then
        gone = gone + 1
        if ARGV[5] ~= '1' then
          if gone == 1 and now > tonumber(redis.call('HGET', P .. 'terms', '=forgotten') or 0) then
            redis.call('HSET', P .. 'terms', '=forgotten', string.format('%.0f', now))
          end
          -- First, because a user may lack the right to it.
          redis.call('ZREM', P .. 'n', name)
          redis.call('HDEL', P .. 'terms', name)
        end
      end
    end
  end
end
return { 'P', gone, undated, #names == tonumber(ARGV[3]) and names[#names] or '' }
