local shared = call('HMGET', route, 'dropped', 'paused', 'down', 'attended', 'evicted', 'next')
local oldest = call('ZRANGE', route .. 'waiting', 0, 0, 'WITHSCORES')[2]
local firstTurn
for _, run in ipairs(call('HVALS', route .. 'running')) do
  local turn = tonumber(string.match(run, ' (%d+)'))
  if turn > 1e15 then firstTurn = math.min(firstTurn or turn, turn) end -- see inbox.StartOf
end
return {
  call('ZCARD', route .. 'waiting'), call('ZCARD', route .. 'delivered'), call('ZCARD', route .. 'dead'), call('HLEN', route .. 'running'),
  oldest and math.max(1, now - oldest) or 0, tonumber(shared[1] or 0), tonumber(shared[2] or 0), tonumber(shared[3] or 0), now - (shared[4] or 0),
  tonumber(shared[5] or 0), firstTurn or 0, now, tonumber(shared[6] or 0),
}
