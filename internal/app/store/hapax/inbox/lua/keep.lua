-- ARGV: a state, and the cursor. The reply is the next cursor or 0, and how many events have no records. Other clients
-- wait while a record is read from disk, so a step copies only a few.
-- Gateways of earlier releases have left the labels of delivered and dropped events.
if call('EXISTS', route .. 'waiting', route .. 'dead') == 0 then call('DEL', route .. 'labels') end
local old = call('ZRANGEBYSCORE', route .. ARGV[1], '(' .. ARGV[2], digits(now - 15 * 86400000000), 'WITHSCORES', 'LIMIT', 0, 100)
local cursor, lost, copies = 0, 0, 0
for i = 2, #old, 2 do
  local copied = keep(digits(old[i]))
  cursor, lost, copies = tonumber(old[i]), lost + (copied and 0 or 1), copies + (copied or 0)
  if copies >= 4 then break end
end
return {cursor, lost}
