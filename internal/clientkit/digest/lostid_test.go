package digest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyAKeyThatCallsWouldShareIsRefused(t *testing.T) {
	for want, keys := range map[[2]bool][]string{
		{true, true}:  {"<nil>", "order:", "order-<nil>", "pay order:%!s(<nil>):<nil>", "%!s(<nil>):<nil>", "%!d(MISSING)", "%!d(string=)", "%!s(*int=<nil>)", "%!v(PANIC=String method: no id)"},
		{true, false}: {"order-7:<nil>", "order:7:coupon:%!d(string=)", "user:<nil>:7", "7/tenant_id=%!s(<nil>)"},
		{}:            {"order-7", "vanilla", "order:%!s(int=7)", "order%!(EXTRA string=a7)", "100%!", "2001:db8::"},
	} {
		for _, key := range keys {
			lost, shared := LostKeyID("", key)
			assert.Equal(t, want, [2]bool{lost != "", shared}, key)
		}
	}
	lost, _ := LostKeyID("tenant:<nil>:", "order-7")
	assert.Equal(t, "<nil>", lost, "the prefix counts too")
}
