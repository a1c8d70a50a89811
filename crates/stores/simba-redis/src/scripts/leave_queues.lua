-- ARGV: session, names...
-- Takes the session out of the queues. If it was its turn, the next one is called.
for i = 2, #ARGV do
  local queue = P .. 'q:' .. ARGV[i]
  local place = redis.call('HMGET', queue, 'turn', ARGV[1])
  if place[2] then
    redis.call('HDEL', queue, place[2], ARGV[1])
  end
  if place[1] and string.sub(place[1], 1, 32) == ARGV[1] then
    redis.call('HDEL', queue, 'turn')
    publish({ ARGV[i] })
  end
end
return 1
