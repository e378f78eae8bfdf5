-- This is Limits.Pick of package inbox, which has the explanations.
local windowQueues, windowPause = 100, 50000

local function isRetry(queue) return string.sub(queue, 1, 5) == 'retry' end

-- window returns the names of the queues of one kind that follow a name, and then the first ones.
local function window(plain, after)
  local names = namesOf(plain)
  if call('EXISTS', route .. plain) == 1 and not call('ZSCORE', names, plain) then redis.pcall('ZADD', names, 0, plain) end
  local found = call('ZRANGEBYLEX', names, '(' .. after, '+', 'LIMIT', 0, windowQueues)
  if #found < windowQueues and after ~= '' then
    for _, name in ipairs(call('ZRANGEBYLEX', names, '-', '[' .. after, 'LIMIT', 0, windowQueues - #found)) do found[#found + 1] = name end
  end
  return found
end

-- front returns the first event of a queue, its due time and its time of arrival. A failed write or a gateway without lanes
-- can leave an id in a queue to which it does not belong.
local function front(queue, running)
  while true do
    local first = call('ZRANGE', route .. queue, 0, 0, 'WITHSCORES')
    local id = first[1]
    if not id then
      call('ZREM', namesOf(queue), queue)
      return
    end
    local received = not running[id] and call('ZSCORE', route .. 'waiting', id)
    local order = received and call('HGET', route .. 'orders', id)
    if received and (not order or firstOf(route .. 'line:' .. order) == id) then return id, tonumber(first[2]), tonumber(received) end
    call('ZREM', route .. queue, id)
  end
end

-- pick calls take for up to most events, and moves the cursor. It returns the time until a retry is due or 0, and the queues of retries.
local function pick(limits, cursor, running, most, take)
  local default, unproven = {most = limits.share}, 0
  local all, retries, hung, hungRetries, ofQueue, ofLane, retriesOfLane = 0, 0, 0, 0, {}, {}, {}
  local function rule(queue) return limits.rules[queue] or default end
  local function laneOf(queue) return string.match(queue, ':([^:]*)') or '' end
  local function early(queue) return rule(queue).early or string.match(queue, '^retry:[^:]*$') and limits.early or 0 end

  local function add(queue)
    all, ofQueue[queue], ofLane[laneOf(queue)] = all + 1, (ofQueue[queue] or 0) + 1, (ofLane[laneOf(queue)] or 0) + 1
    if not rule(queue).proven then unproven = unproven + 1 end
    if rule(queue).hung then hung = hung + 1 end
    if isRetry(queue) then retries, retriesOfLane[laneOf(queue)] = retries + 1, (retriesOfLane[laneOf(queue)] or 0) + 1 end
    if isRetry(queue) and rule(queue).hung then hungRetries = hungRetries + 1 end
  end

  local function allow(queue)
    local has, free = ofQueue[queue] or 0, limits.running - all
    if isRetry(queue) then has, free = retriesOfLane[laneOf(queue)] or 0, math.min(free, limits.retries - retries) end
    if free <= 0 or limits.share == 0 then return free > 0 end
    if limits.running >= 4 and (ofLane[laneOf(queue)] or 0) >= limits.running - 1 then return false end
    if not rule(queue).proven and limits.unproven > 0 and unproven >= limits.unproven then return false end
    if rule(queue).hung and (hung >= limits.hung or isRetry(queue) and hungRetries >= math.max(1, math.floor(limits.hung / 2))) then return false end
    return (ofQueue[queue] or 0) < rule(queue).most and (rule(queue).trusted or has < free)
  end

  for _, run in pairs(running) do add(run.queue) end
  if most <= 0 or all >= limits.running then return 0, {} end

  local groups, windows, dueIn = {{}, {}, {}}, {window('new', cursor[1]), window('retry', cursor[2])}, 0
  for group, names in ipairs(windows) do
    for _, queue in ipairs(names) do table.insert(groups[rule(queue).hung and 3 or group], queue) end
    if #names == windowQueues then cursor[group], dueIn = names[#names], windowPause end
  end
  table.sort(groups[3], function(a, b) return rule(a).rank < rule(b).rank end)

  local function takeFrom(group)
    while #groups[group] > 0 do
      local queue = table.remove(groups[group], 1)
      local id, due, received
      if allow(queue) then id, due, received = front(queue, running) end
      if id and due > now and isRetry(queue) and (ofQueue[queue] or 0) >= early(queue) then
        if dueIn == 0 or due - now < dueIn then dueIn = due - now end
      elseif id then
        take(id, queue, due, received)
        add(queue)
        table.insert(groups[group], queue)
        if group < 3 then cursor[group] = queue end
        return true
      end
    end
  end

  local idle = 0
  while idle < 3 and most > 0 and all < limits.running do
    if takeFrom(cursor[3] + 1) then idle, most = 0, most - 1 else idle = idle + 1 end
    cursor[3] = (cursor[3] + 1) % 3
  end
  return dueIn, windows[2]
end
