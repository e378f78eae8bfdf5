-- ARGV: the fields of inbox.Turn and two constants, in the order in which they are read here. The reply has the fields of inbox.Work.
local position = 0
local function argument()
  position = position + 1
  return ARGV[position]
end
local function number() return tonumber(argument()) end

local me, turn, lease, erases = argument(), number(), number(), number() == 1
local interval, down, cutOff, workerMark = number(), number() == 1, argument(), argument()
local limits = {running = number(), retries = number(), hung = number(), share = number(), unproven = number(), early = number(), rules = {}}
local cursor = {argument(), argument(), number()}
for rank = 1, number() do
  local queue = argument()
  limits.rules[queue] = {rank = rank, most = number(), early = number(), trusted = number() == 1, hung = number() == 1, proven = number() == 1}
end

-- A worker that holds nothing has no entry, so that a turn without work writes nothing.
local alive, fields = {}, call('HGETALL', route .. 'workers')
for i = 1, #fields, 2 do
  local lastTurn, leaseEnd = string.match(fields[i + 1], '(%d+) (%d+)')
  if fields[i] == me and tonumber(lastTurn) > turn then return {} end
  alive[fields[i]] = tonumber(leaseEnd) > now
end

local running = {}
fields = call('HGETALL', route .. 'running')
for i = 1, #fields, 2 do
  local worker, since, queue = string.match(fields[i + 1], '(%S+) (%d+) (%S+)')
  running[fields[i]] = {worker = worker, turn = since, queue = queue}
end

local holding = {}
for _ = 1, number() do holding[argument()] = true end

-- giveBack ends the run of an event. Without a due time, a waiting event gets its old place.
local function giveBack(id, state, queue, due)
  local received = call('ZSCORE', route .. 'waiting', id)
  if received and state == 'waiting' then
    enqueue(id, due and queue or running[id].queue, due or received)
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
  local id, since, state, delay, queue, progress = argument(), argument(), argument(), number(), argument(), argument()
  if running[id] and running[id].worker == me and running[id].turn == since then
    call('HSET', route .. 'progress', id, progress)
    giveBack(id, state, queue, delay > 0 and digits(now + delay))
    if not down and shared[2] then call('HDEL', route, 'down') end
    if down and not shared[2] then call('HSET', route, 'down', 1) end
  end
end

-- countCutOff is inbox.AfterCutOff.
local function countCutOff(id, run)
  if string.sub(run.worker, 1, #workerMark) ~= workerMark then return end
  local readable, progress = pcall(withAttempt, call('HGET', route .. 'progress', id), math.floor(tonumber(run.turn) / 1000), cutOff)
  if readable and find(id) == 'waiting' then call('HSET', route .. 'progress', id, progress) end
end

local holds = false
for id, run in pairs(running) do
  if run.worker == me and holding[id] or run.worker ~= me and alive[run.worker] then
    holds = holds or run.worker == me
  else
    giveBack(id, 'waiting')
    if run.worker ~= me then countCutOff(id, run) end -- this worker has only lost a reply, and has sent nothing
  end
end

-- This is Limits.Allowance.
local most, allowedAt = limits.running, now
if interval > 0 then
  local stored = tonumber(shared[3] or 0)
  if stored <= now + interval then allowedAt = math.max(stored, now - math.min(interval * 100, 10000)) end
  most = math.floor((now - allowedAt + interval) / interval)
end
if down then most = math.min(most, 1) end

local taken, dueIn, retryQueues = {}, 0, {}
local function take(id, queue, due, received)
  call('HSET', route .. 'running', id, me .. ' ' .. digits(turn) .. ' ' .. queue)
  leave(queue, id)
  local late = isRetry(queue) and due ~= received and now - due or 0
  taken[#taken + 1] = {id, queue, digits(received), call('HGET', route .. 'progress', id) or '', digits(late)}
  allowedAt, holds, running[id] = allowedAt + interval, true, {turn = digits(turn), queue = queue}
end

if not shared[1] then
  dueIn, retryQueues = pick(limits, cursor, running, most, take)
  if #taken > 0 and interval > 0 then call('HSET', route, 'next', digits(allowedAt)) end
  if allowedAt > now then dueIn = allowedAt - now end
end

if holds then call('HSET', route .. 'workers', me, digits(turn) .. ' ' .. digits(now + lease)) end
for worker, lives in pairs(alive) do
  if worker == me and not holds or worker ~= me and not lives then call('HDEL', route .. 'workers', worker) end
end
local runs = {}
for id, run in pairs(running) do runs[#runs + 1] = {id, run.turn, run.queue} end
return {{digits(dueIn), cursor[1], cursor[2], digits(cursor[3]), shared[1] or '', unpack(retryQueues)}, taken, runs}
