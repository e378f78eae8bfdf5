-- ARGV: id, order, label, queue, the parts of the event.
local id = ARGV[1]
local known, before = find(id)
if known == 'delivered' or known and keep(before) then return known end
while not record(recordKey(digits(now), 0, 'a'), ARGV[3], ARGV[5]) do now = now + 1 end
local received = digits(now)
local stored, failure = pcall(function()
  for part = 1, #ARGV - 5 do
    if not record(recordKey(received, part, 'a'), '', ARGV[5 + part]) then error('the key of a part of the event is taken') end
  end
  call('HSET', route .. 'labels', received, ARGV[3])
  if known then -- this copy replaces a lost body, and the event keeps its place in the queue
    call('ZADD', route .. known, received, id)
    call('HDEL', route .. 'labels', before)
  else
    beginToWait(id, received, ARGV[2], ARGV[4], received)
  end
end)
if stored then return known or '' end
erase(received) -- otherwise each try of the sender would take space for 30 days, and no operator could erase it
error(failure, 0)
