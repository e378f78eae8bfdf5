-- ARGV: the id, the state and the progress that the caller has seen, the new state, the new progress.
local id, nextState = ARGV[1], ARGV[4]
local state, received = find(id)
if not state then return 'missing' end
local run = call('HGET', route .. 'running', id)
local lease = run and call('HGET', route .. 'workers', string.match(run, '%S+'))
if lease and tonumber(string.match(lease, ' (%d+)')) > now then return 'running' end
if state ~= ARGV[2] or (call('HGET', route .. 'progress', id) or '') ~= ARGV[3] then return 'changed' end

call('HSET', route .. 'progress', id, ARGV[5])
call('ZADD', route .. nextState, received, id)
if state == 'waiting' then
  endWaiting(id)
  leaveQueues(id)
  call('HDEL', route .. 'running', id)
elseif state ~= nextState then
  call('ZREM', route .. state, id)
end
if nextState == 'delivered' then erase(received) end
return ''
