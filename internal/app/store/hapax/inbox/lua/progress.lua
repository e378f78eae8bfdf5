-- This file edits the encoding of inbox.Progress, in which all numbers are LEB128.
local function encodeNumber(n)
  if n < 128 then return string.char(n) end
  return string.char(n % 128 + 128) .. encodeNumber(math.floor(n / 128))
end

-- withAttempt is Progress.With, for an attempt without a status and a duration. It raises an error for a malformed progress.
local function withAttempt(progress, atMilli, answer)
  local maxAttempts, position = 10, 2
  if not progress or progress == '' then progress = string.char(1, 0, 0, 0, 0, 0, 0, 0) end
  assert(string.byte(progress) == 1)
  local function readNumber()
    local byte = string.byte(progress, position)
    position = position + 1
    if byte < 128 then return byte end
    return byte - 128 + 128 * readNumber()
  end
  -- readFields returns the bytes of some numbers and of the text after them.
  local function readFields(numbers)
    local start = position
    for _ = 1, numbers do readNumber() end
    local textBytes = readNumber()
    position = position + textBytes
    return string.sub(progress, start, position - 1)
  end

  local count = readNumber()
  local unchanged = readFields(4)
  local attempts = {}
  for i = 1, readNumber() do attempts[i] = readFields(3) end
  if #attempts >= maxAttempts then table.remove(attempts, 1) end
  attempts[#attempts + 1] = encodeNumber(atMilli) .. string.char(0, 0) .. encodeNumber(#answer) .. answer
  return string.char(1) .. encodeNumber(count + 1) .. unchanged .. encodeNumber(#attempts) .. table.concat(attempts)
end

