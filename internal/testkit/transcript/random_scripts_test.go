//go:build integration

package transcript

import "strconv"

// runsAll runs the commands in ARGV, each after the number of its words, and returns their replies.
const runsAll = `
local replies, at = {}, 1
while at <= #ARGV do
	local last = at + ARGV[at]
	replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
	at = last + 1
end
return replies`

// scriptCommand puts some commands into a script.
func (g *generator) scriptCommand() []string {
	out := []string{g.of("EVAL", "EVAL", "EVAL_RO"), runsAll, "0"}
	for range 1 + g.rnd.IntN(4) {
		var args []string
		// redis-server 7.0 allows no command in scripts that may wait.
		for args == nil || args[0] == "" || args[0][0]|' ' == 'b' {
			args = g.ofTwo(g.stringCommand(), g.listCommand())
		}
		out = append(cat(out, []string{strconv.Itoa(len(args))}), args...)
	}
	return out
}
