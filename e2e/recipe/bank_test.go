package recipe

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// bank charges each request that it gets, so its ledger shows every second run.
type bank struct {
	url string

	mu      sync.Mutex
	charges map[string]int   // by order
	next    http.HandlerFunc // if set: answers the next charge, in place of the receipt
}

func startBank(t *testing.T) *bank {
	b := &bank{charges: map[string]int{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var payment struct{ Reference string }
		if err := json.NewDecoder(r.Body).Decode(&payment); err != nil {
			t.Errorf("the bank gets %s %s: %v", r.Method, r.URL, err)
		}
		b.charge(strings.TrimPrefix(payment.Reference, "pay:"))(w, r)
	}))
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *bank) charge(order string) (answer http.HandlerFunc) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.charges[order]++
	answer, b.next = b.next, nil
	if answer == nil {
		return giveReceipt(http.StatusCreated, order)
	}
	return answer
}

func receiptOf(order string) string { return "receipt-of-" + order }

func giveReceipt(status int, order string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, receiptOf(order))
	}
}

func (b *bank) answerNext(answer http.HandlerFunc) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next = answer
}

func (b *bank) chargesOf(order string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.charges[order]
}
