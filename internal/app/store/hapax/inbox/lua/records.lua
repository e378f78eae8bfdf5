-- eraseRecord leaves the placeholder of a lost result, as after a rescue. It has nothing to erase, and ERASE refuses it.
-- A record without a deadline is refused in the same words, but it still has its data.
local function eraseRecord(key)
  local reply = redis.pcall('DEDUP', key, 'ERASE')
  if type(reply) ~= 'table' or reply.err:find('^BADRECORD') and call('PTTL', key) >= 0 then return end
  call('DEDUP', key, 'ERASE') -- raises the error
end

-- erase empties the records of an event. If the event is forgotten too, it deletes them, unless idem-protect forbids that.
local function erase(received, forgotten)
  call('HDEL', route .. 'labels', received)
  for part = 0, math.huge do
    local found = false
    for _, copy in ipairs({'a', 'b'}) do
      local key = recordKey(received, part, copy)
      if call('EXISTS', key) == 1 then
        found = true
        if not forgotten or type(redis.pcall('DEL', key)) == 'table' then eraseRecord(key) end
      end
    end
    if not found then return end
  end
end

-- keep copies each record of an event that expires within 14 days to its other key, because the retention of an
-- accepted record cannot grow. When the copy is that old, the first key is free again. keep returns how
-- many records it has copied, or nil if there is none.
local function keep(received)
  local copied = 0
  for part = 0, math.huge do
    local from, to = recordKey(received, part, 'a'), recordKey(received, part, 'b')
    local left, other = call('PTTL', from), call('PTTL', to)
    if left < other then from, to, left = to, from, other end
    if left == -2 then return part > 0 and copied or nil end
    if left < 14 * 86400000 then
      local info, fields = redis.pcall('DEDUP', from, 'INFO', 'WITHTOKENS'), {}
      for i = 1, #info, 2 do fields[info[i]] = info[i + 1] end
      if (fields.result_bytes or -1) < 0 then return nil end -- a damaged record must not stop the others
      record(to, fields.label, fields.result)
      if part == 0 then call('HSET', route .. 'labels', received, fields.label) end -- an earlier release has not set it
      copied = copied + 1
    end
  end
end
