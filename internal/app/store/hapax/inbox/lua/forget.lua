-- ARGV: the retention, or 0 to make room, and the most events to forget. The reply is how many delivered events were forgotten.
local old = call('ZRANGEBYSCORE', route .. 'delivered', '-inf', digits(now - ARGV[1]), 'WITHSCORES', 'LIMIT', 0, ARGV[2])
for i = 1, #old, 2 do
  if not call('ZSCORE', route .. 'waiting', old[i]) then
    erase(digits(old[i + 1]), true)
    call('HDEL', route .. 'progress', old[i])
    call('HDEL', route .. 'queues', old[i]) -- a gateway without lanes leaves it
  end
  call('ZREM', route .. 'delivered', old[i])
end
if #old > 0 and ARGV[1] == '0' then redis.pcall('HINCRBY', route, 'evicted', #old / 2) end
return #old / 2
