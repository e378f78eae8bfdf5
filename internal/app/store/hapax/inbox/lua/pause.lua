-- ARGV: 1 to pause, 0 to resume. The reply is 0 if the route has no inbox.
if call('EXISTS', route, route .. 'waiting') == 0 then return 0 end
if ARGV[1] == '1' then call('HSET', route, 'paused', 1) else call('HDEL', route, 'paused') end
return 1
