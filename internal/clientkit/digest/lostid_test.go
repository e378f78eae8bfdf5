package digest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyAKeyThatCallsWouldShareIsRefused(t *testing.T) {
	for want, keys := range map[[2]bool][]string{
		{true, true}: {
			"<nil>", "order:", "order-<nil>", "pay order:%!s(<nil>):<nil>", "order:%!d(MISSING)", "order:%!d(string=)", "order:%!s(*int=<nil>)",
			"order:%!v(PANIC=String method: no id)", "user:<nil>:7", "7/tenant_id=%!s(<nil>)",
		},
		{true, false}: {"order-7:<nil>", "order:7:coupon:%!d(string=)", "user:<nil>:0b0e3a52-7f0c-4d55-9d0e-5f1a2b3c4d5e"},
		{}:            {"order-7", "vanilla", "order:%!s(int=7)", "order%!(EXTRA string=a7)", "100%!", "2001:db8::"},
	} {
		for _, key := range keys {
			lost, shared := LostKeyID("", key)
			assert.Equal(t, want, [2]bool{lost != "", shared}, key)
		}
	}
	_, shared := LostKeyID("tenant:<nil>:", "order-7")
	assert.True(t, shared, "the prefix counts too")
}
