-- firstOfLine returns the event that id waits for, if it has an order.
local function firstOfLine(id)
  local order = call('HGET', route .. 'orders', id)
  local first = order and call('ZRANGE', route .. 'line:' .. order, 0, 0)[1]
  return first ~= id and first
end

local function entry(id, state, received)
  local due = state == 'waiting' and dueOf(id)
  local run = state == 'waiting' and call('HGET', route .. 'running', id)
  return {
    id, state, digits(received), call('HGET', route .. 'progress', id) or '', digits(due or 0), run and string.match(run, ' (%d+)') or '',
    state == 'waiting' and firstOfLine(id) or '', state ~= 'delivered' and call('HGET', route .. 'labels', digits(received)) or '',
  }
end

local reply = {}
if ARGV[1] == 'ids' then -- the ids follow
  for i = 2, #ARGV do
    local state, received = find(ARGV[i])
    if state then reply[#reply + 1] = entry(ARGV[i], state, received) end
  end
  return reply
end

-- ARGV: ZRANGEBYSCORE or ZREVRANGEBYSCORE, from, to, the limit for each state, the states.
if ARGV[5] == 'running' then -- they are few, and may be anywhere in a long backlog
  for _, id in ipairs(call('HKEYS', route .. 'running')) do
    local received = call('ZSCORE', route .. 'waiting', id)
    if received then reply[#reply + 1] = entry(id, 'waiting', received) end
  end
  return reply
end
for i = 5, #ARGV do
  local found = call(ARGV[1], route .. ARGV[i], ARGV[2], ARGV[3], 'WITHSCORES', 'LIMIT', 0, ARGV[4])
  for j = 1, #found, 2 do reply[#reply + 1] = entry(found[j], ARGV[i], found[j + 1]) end
end
return reply
