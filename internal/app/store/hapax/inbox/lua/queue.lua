-- Of the events with one order, only the first of their line is in a queue or runs.
local function firstOf(line)
  while true do
    local id = call('ZRANGE', line, 0, 0)[1]
    if not id or call('ZSCORE', route .. 'waiting', id) then return id end
    call('ZREM', line, id)
  end
end

-- namesOf returns the key of the sorted names of all queues of this kind that have events.
local function namesOf(queue) return route .. string.match(queue, '%a+') .. '-queues' end

local function leave(queue, id)
  local left = call('ZREM', route .. queue, id)
  if left > 0 and call('EXISTS', route .. queue) == 0 then call('ZREM', namesOf(queue), queue) end
  return left
end

-- A gateway without lanes puts events into the plain queues, and does not note that.
local function leaveQueues(id)
  local noted = call('HGET', route .. 'queues', id)
  return (noted and leave(noted, id) or 0) + leave('new', id) + leave('retry', id)
end

local function enqueue(id, queue, due)
  call('ZADD', namesOf(queue), 0, queue)
  call('ZADD', route .. queue, due, id)
  call('HSET', route .. 'queues', id, queue)
end

-- beginToWait puts an event into a queue, or behind the others of its order.
local function beginToWait(id, received, order, queue, due)
  local behind
  if order ~= '' then
    local line = route .. 'line:' .. order
    behind = firstOf(line)
    call('HSET', route .. 'orders', id, order)
    local last = call('ZRANGE', line, -1, -1, 'WITHSCORES')[2] or 0
    call('ZADD', line, digits(math.max(now, last + 1)), id) -- ahead of the first one, it would stop the line for good
  end
  leaveQueues(id)
  if behind then call('HSET', route .. 'queues', id, queue) else enqueue(id, queue, due) end
  call('ZADD', route .. 'waiting', received, id)
end

-- endWaiting lets the next event of the same order go.
local function endWaiting(id)
  local order = call('HGET', route .. 'orders', id)
  if order then
    local line = route .. 'line:' .. order
    if firstOf(line) == id then
      for rank = 1, call('ZCARD', line) - 1 do
        local follower = call('ZRANGE', line, rank, rank)[1]
        local received = call('ZSCORE', route .. 'waiting', follower)
        if received then
          enqueue(follower, call('HGET', route .. 'queues', follower) or 'new', received)
          break
        end
      end
    end
    call('ZREM', line, id)
    call('HDEL', route .. 'orders', id)
  end
  call('ZREM', route .. 'waiting', id)
  leaveQueues(id)
  call('HDEL', route .. 'queues', id)
end
