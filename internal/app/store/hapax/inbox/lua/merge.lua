-- ARGV: the most steps. The reply is 1 if no lane has a queue any more.
local steps, running = tonumber(ARGV[1]), {}
for _, id in ipairs(call('HKEYS', route .. 'running')) do running[id] = true end

for _, plain in ipairs({'new', 'retry'}) do
  while true do
    local queue = call('ZRANGEBYLEX', namesOf(plain), '(' .. plain, '+', 'LIMIT', 0, 1)[1]
    if not queue then break end
    if steps == 0 then return 0 end
    steps = steps - 1
    local id, due = front(queue, running)
    if id then
      enqueue(id, plain, digits(due))
      leave(queue, id)
    end
  end
end
call('DEL', route .. 'queues') -- it also has the lanes of the events that wait for an earlier one of their order
return 1
