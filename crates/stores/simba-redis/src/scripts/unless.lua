-- Precedes claim.lua. Further ARGV: kind and version of a record of the lease. Returns V if that has another
-- version.
if not has_version(ARGV[6], ARGV[2], ARGV[7]) then
  return { 'V' }
end
