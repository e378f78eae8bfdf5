-- ARGV: the fields of inbox.Turn, in the order in which they are read here.
local position = 0
local function argument()
  position = position + 1
  return ARGV[position]
end
local function number() return tonumber(argument()) end

local me, turn, lease, erases = argument(), number(), number(), number() == 1
local mostRunning, mostRetries, retriesFirst, interval, newest, down = number(), number(), number(), number(), number() == 1, number() == 1

-- A worker that holds nothing has no entry, so that a turn without work writes nothing.
local alive, fields = {}, call('HGETALL', route .. 'workers')
for i = 1, #fields, 2 do
  local lastTurn, leaseEnd = string.match(fields[i + 1], '(%d+) (%d+)')
  if fields[i] == me and tonumber(lastTurn) > turn then return {0} end
  alive[fields[i]] = tonumber(leaseEnd) > now
end

local running = {}
fields = call('HGETALL', route .. 'running')
for i = 1, #fields, 2 do
  local worker, since, queue = string.match(fields[i + 1], '(%S+) (%d+) (%a+)')
  running[fields[i]] = {worker = worker, turn = since, queue = queue}
end

local holding = {}
for _ = 1, number() do holding[argument()] = true end

-- giveBack ends the run of an event. Without a due time, a waiting event gets its old place.
local function giveBack(id, state, due)
  local received = call('ZSCORE', route .. 'waiting', id)
  if received and state == 'waiting' then
    call('ZADD', route .. (due and 'retry' or running[id].queue), due or received, id)
  elseif received then
    call('ZADD', route .. state, received, id)
    if state == 'delivered' then call('HDEL', route .. 'labels', digits(received)) end
    if erases and state == 'delivered' then erase(digits(received)) end
    endWaiting(id)
  end
  call('HDEL', route .. 'running', id)
  running[id] = nil
end

local shared = call('HMGET', route, 'paused', 'down', 'next')
while position < #ARGV do
  local id, since, state, delay, progress = argument(), argument(), argument(), number(), argument()
  if running[id] and running[id].worker == me and running[id].turn == since then
    call('HSET', route .. 'progress', id, progress)
    giveBack(id, state, delay > 0 and digits(now + delay))
    if state == 'delivered' and shared[2] then call('HDEL', route, 'down') end
    if state ~= 'delivered' and down and not shared[2] then call('HSET', route, 'down', 1) end
  end
end

local free, freeRetries, holds = mostRunning, mostRetries, false
for id, run in pairs(running) do
  if run.worker == me and holding[id] or run.worker ~= me and alive[run.worker] then
    free, holds = free - 1, holds or run.worker == me
    if run.queue == 'retry' then freeRetries = freeRetries - 1 end
  else
    giveBack(id, 'waiting')
  end
end

-- A turn that comes up to 10 ms late catches up, because a timer is not exact.
local allowedAt = math.max(tonumber(shared[3] or 0), now - math.min(interval * 100, 10000))
if interval == 0 or allowedAt > now + interval then allowedAt = now end -- the rate has changed
local reply = {0}

-- take adds up to most events from a queue to the reply.
local function take(queue, most, rank)
  while most > 0 and free > 0 and allowedAt <= now do
    local first = call('ZRANGE', route .. queue, rank, rank, 'WITHSCORES')
    local id = first[1]
    if not id or queue == 'retry' and tonumber(first[2]) > now then return end
    local received = not running[id] and call('ZSCORE', route .. 'waiting', id)
    if received then
      call('HSET', route .. 'running', id, me .. ' ' .. digits(turn) .. ' ' .. queue)
      reply[#reply + 1] = {id, queue, digits(received), call('HGET', route .. 'progress', id) or ''}
      most, free, allowedAt, holds, running[id] = most - 1, free - 1, allowedAt + interval, true, true
      if queue == 'retry' then freeRetries = freeRetries - 1 end
    end
    call('ZREM', route .. queue, id)
  end
end

if not shared[1] then
  take('retry', math.min(retriesFirst, freeRetries), 0)
  take('new', free, newest and -1 or 0)
  take('retry', freeRetries, 0)
  if #reply > 1 and interval > 0 then call('HSET', route, 'next', digits(allowedAt)) end
  local due = allowedAt > now and allowedAt or tonumber(call('ZRANGE', route .. 'retry', 0, 0, 'WITHSCORES')[2] or 0)
  reply[1] = math.max(0, due - now)
end

if holds then call('HSET', route .. 'workers', me, digits(turn) .. ' ' .. digits(now + lease)) end
for worker, lives in pairs(alive) do
  if worker == me and not holds or worker ~= me and not lives then call('HDEL', route .. 'workers', worker) end
end
return reply
