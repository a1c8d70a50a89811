-- The next token, or nothing after the last one. Counts digit by digit, because Lua rounds numbers above
-- 2^53.
local function next_token(last)
  if last == '9223372036854775807' then
    return nil
  end
  local digit = (string.byte(last, -1) or 48) - 48
  if digit == 9 then
    return next_token(sub(last, 1, -2)) .. '0'
  end
  return sub(last, 1, -2) .. string.char(48 + digit + 1)
end
