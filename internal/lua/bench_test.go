package lua

import (
	"strconv"
	"testing"
)

// benchHost is a small keyspace, so that the benchmarks measure the scripts.
type benchHost struct {
	testHost
	values map[string][]byte
	reply  []byte
}

func (h *benchHost) Call(args [][]byte, _ bool) []byte {
	switch args[0][0] | 0x20 {
	case 'g': // GET
		v, ok := h.values[string(args[1])]
		if !ok {
			return append(h.reply[:0], "$-1\r\n"...)
		}
		h.reply = append(strconv.AppendInt(append(h.reply[:0], '$'), int64(len(v)), 10), "\r\n"...)
		h.reply = append(append(h.reply, v...), "\r\n"...)
	case 's': // SET
		if v, ok := h.values[string(args[1])]; ok && cap(v) >= len(args[2]) {
			h.values[string(args[1])] = append(v[:0], args[2]...)
		} else {
			h.values[string(args[1])] = append([]byte(nil), args[2]...)
		}
		h.reply = append(h.reply[:0], "+OK\r\n"...)
	default: // PEXPIRE and others
		h.reply = append(h.reply[:0], ":1\r\n"...)
	}
	return h.reply
}

// benchScripts are typical scripts. The names are those of docs and issues.
var benchScripts = []struct{ name, source string }{
	{"return", `return 1`},
	{"lock", `
		if redis.call("get", KEYS[1]) == ARGV[1] then
			return redis.call("pexpire", KEYS[1], ARGV[2])
		end
		return 0`},
	{"gcra", `
		local now, burst, rate, period, cost = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5]), tonumber(ARGV[6]), 1
		local interval = period / rate
		local increment = interval * cost
		local tolerance = interval * burst
		local tat = redis.call("GET", KEYS[2])
		tat = tat and tonumber(tat) or now
		tat = math.max(tat, now)
		local new = tat + increment
		local allowAt = new - tolerance
		local diff = now - allowAt
		local remaining = math.floor(diff / interval + 0.5)
		if remaining < 0 then
			return {0, 0, tostring(allowAt - now), tostring(tat - now)}
		end
		local reset = new - now
		if reset > 0 then
			redis.call("SET", KEYS[2], string.format("%.6f", new), "EX", math.ceil(reset))
			redis.call("EXPIRE", KEYS[2], math.ceil(reset))
		end
		return {cost, remaining, tostring(-1), tostring(reset)}`},
	{"queue", `
		local prefix, id = KEYS[3], ARGV[3]
		local options = cmsgpack.unpack(ARGV[7])
		local done = {}
		for i = 1, 5 do
			local key = prefix .. ":" .. id .. ":" .. i
			redis.call("SET", key, cjson.encode({id = id, attempt = i, data = {name = "job", list = {1, 2, 3}}}))
			local job = cjson.decode(redis.call("GET", key))
			if job.attempt == i and job.data.name == options.name then
				job.state = "active"
				redis.call("SET", key, cjson.encode(job))
				redis.call("ZADD", prefix .. ":active", i, id)
				done[#done + 1] = job.id
			end
		end
		redis.call("PUBLISH", prefix, cmsgpack.pack({id, #done, table.concat(done, ",")}))
		return done`},
	{"compute", `
		local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end
		local t, sum = {}, fib(15)
		for i = 1, 1000 do t[i] = (i * 7919) % 1009 end
		table.sort(t)
		for i, v in ipairs(t) do sum = sum + i * v % 13 end
		local words = {}
		for i = 1, 200 do words["w" .. i % 50] = (words["w" .. i % 50] or 0) + 1 end
		for _, n in pairs(words) do sum = sum + n end
		return sum`},
}

// BenchmarkScripts is the time of one run, with an empty Host.
func BenchmarkScripts(b *testing.B) {
	for _, s := range benchScripts {
		b.Run(s.name, func(b *testing.B) {
			host := &benchHost{values: map[string][]byte{"lock": []byte("token")}}
			m := New(host, DefaultLimits)
			c, err := m.Compile("user_script", s.source)
			if err != nil {
				b.Fatal(err)
			}
			keys := [][]byte{[]byte("lock"), []byte("limit"), []byte("queue")}
			argv := [][]byte{[]byte("token"), []byte("30000"), []byte("1700000000.5"), []byte("100000000"), []byte("100"), []byte("60"), []byte("\x81\xa4name\xa3job")}
			var out reply
			b.ReportAllocs()
			for b.Loop() {
				out.Buf = out.Buf[:0]
				if err := m.Run(c, keys, argv, &out); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
