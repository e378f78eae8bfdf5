-- Each script begins with this text. KEYS[1] is the route's hash, and all its other keys begin with that name.
--
-- On a full disk a script can fail at any write, and its earlier writes stay. So an event is always added to its new
-- place before it leaves the old one. It exists once it is in a state's set, and the queues skip ids that do not wait.
local call, route = redis.call, KEYS[1]
local clock = call('TIME')
local now = clock[1] * 1000000 + clock[2] -- all times are microseconds

-- Lua itself would write only 14 digits.
local function digits(number) return string.format('%.0f', tonumber(number)) end

-- find returns the state of an event, and when it was received.
local function find(id)
  for _, state in ipairs({'waiting', 'delivered', 'dead'}) do
    local received = call('ZSCORE', route .. state, id)
    if received then return state, digits(received) end
  end
end

-- dueOf returns when an event is due, and its queue. It returns nothing if the event is in no queue.
local function dueOf(id)
  for _, queue in ipairs({call('HGET', route .. 'queues', id) or 'new', 'new', 'retry'}) do
    local due = call('ZSCORE', route .. queue, id)
    if due then return due, queue end
  end
end

-- recordKey has the same result as the function in Go.
local function recordKey(received, part, copy) return route .. received .. copy .. part end

-- record stores a value for 30 days, unless the key is taken. A claim that is left half done expires in a second.
local function record(key, label, value)
  local claim = call('DEDUP', key, 'CLAIM', 1000, 'RETAIN', 1, 'LABEL', label)
  return claim[1] == 'claimed' and call('DEDUP', key, 'ACCEPT', claim[2], 'RESULT', value, 'RETAIN', 2592000000)
end
