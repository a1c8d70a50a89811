-- Precedes the scripts that compare the version of a record.

-- Whether a record has this version. A missing one has 0. One that is not in the list of names cannot be
-- read, and so is missing too. A value that has lost its version in a manual edit has 0 as well.
local function has_version(kind, name, version)
  local key = P .. 'r:' .. kind
  local is_listed = redis.call('ZRANGEBYLEX', key .. ':n', '[' .. name, '[' .. name)[1]
  return (string.match(is_listed and redis.call('HGET', key, name) or '0', '^%d+') or '0') == version
end
