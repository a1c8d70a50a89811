-- ARGV: kind, name, the version to replace, the new value. Returns whether it was written.
if not has_version(ARGV[1], ARGV[2], ARGV[3]) then
  return 0
end
redis.call('ZADD', P .. 'r:' .. ARGV[1] .. ':n', 0, ARGV[2])
redis.call('HSET', P .. 'r:' .. ARGV[1], ARGV[2], ARGV[4])
return 1
