-- ARGV: the action, the id, the state and the progress that the caller has seen, the new progress, the order, the label, and
-- 1 if the event may be running.
local action, id = ARGV[1], ARGV[2]
local requested = 'new:operator' -- inbox.Requested
local state, received = find(id)
if not state then return 'missing' end
local run = call('HGET', route .. 'running', id) -- if the route is gone, no turn takes back what a dead worker held
local lease = run and call('HGET', route .. 'workers', string.match(run, '%S+'))
if ARGV[8] ~= '1' and lease and tonumber(string.match(lease, ' (%d+)')) > now then return 'running' end
if state ~= ARGV[3] then return 'changed' end

if action == 'drop' then
  erase(received, true)
  if state == 'waiting' then
    endWaiting(id)
    call('HDEL', route .. 'running', id)
  end
  call('ZREM', route .. state, id)
  call('HDEL', route .. 'progress', id)
  if state ~= 'delivered' then redis.pcall('HINCRBY', route, 'dropped', 1) end -- a full disk must not prevent a drop
  return ''
end

if (call('HGET', route .. 'progress', id) or '') ~= ARGV[4] then return 'changed' end
if action == 'erase' then
  erase(received)
  call('HSET', route .. 'progress', id, ARGV[5])
elseif state ~= 'waiting' then
  if not keep(received) then return 'erased' end
  call('HSET', route .. 'labels', received, ARGV[7])
  call('HSET', route .. 'progress', id, ARGV[5])
  beginToWait(id, received, ARGV[6], requested, digits(now))
  call('ZREM', route .. state, id)
else
  call('HSET', route .. 'progress', id, ARGV[5])
  local _, queue = dueOf(id)
  if not queue then -- it is behind another event of its order
    call('HSET', route .. 'queues', id, requested)
  elseif queue ~= requested then
    enqueue(id, requested, digits(now))
    leave(queue, id)
  end
end
return ''
