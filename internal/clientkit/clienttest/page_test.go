package clienttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/hapaxtest"
)

// The code of docs/go.md#run is the code of this file, which runs, and the line of example_test.go that connects.
func TestThePageShowsThisCode(t *testing.T) {
	page, err := os.ReadFile("../../../docs/go.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Run\n")
	section, _, _ = strings.Cut(section, "\n## ")
	source, err := os.ReadFile("page_test.go")
	require.NoError(t, err)
	connecting, err := os.ReadFile("../../../example_test.go")
	require.NoError(t, err)
	unindented := func(code []byte) string { return strings.ReplaceAll(string(code), "\t", "") }
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch([]byte(section), -1)
	require.NotEmpty(t, blocks)
	for _, block := range blocks {
		require.Contains(t, unindented(source)+unindented(connecting), unindented(block[1]))
	}
}

type Order struct {
	ID    string
	Cents int64
	Card  string
}

type Receipt struct{ Payment string }

func Pay(ctx context.Context, client *hapax.Client, order Order) (receipt Receipt, err error) {
	result, err := client.Run(ctx, "order:"+order.ID, func(ctx context.Context, op *hapax.Operation) (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second) // finish even if the caller gives up
		defer cancel()
		payment, err := chargeCard(ctx, op.ID+"-"+order.Card, order) // the provider's idempotency key
		if errors.Is(err, errDeclined) {
			op.Release() // nothing was done, so the next call runs
		}
		return Receipt{payment}, err
	}, hapax.RunOptions{Fingerprint: map[string]any{"cents": order.Cents, "card": order.Card}})
	if err == nil {
		err = result.Decode(&receipt)
	}
	return receipt, err
}

// duringThePayment is the context's key of a function that chargeCard calls.
type duringThePayment struct{}

func chargeCard(ctx context.Context, key string, order Order) (string, error) {
	if order.Card == "empty" {
		return "", errDeclined
	}
	if event, ok := ctx.Value(duringThePayment{}).(context.CancelFunc); ok {
		event()
	}
	return fmt.Sprint(key, hapax.NewToken()), ctx.Err()
}

func TestThePagesPaymentOutlivesItsCaller(t *testing.T) {
	client, order := hapaxtest.NewStore(t).Client(), Order{"7", 500, "visa"}
	ctx, giveUp := context.WithCancel(t.Context())
	first, err := Pay(context.WithValue(ctx, duringThePayment{}, giveUp), client, order)
	require.NoError(t, err)
	require.Error(t, ctx.Err())
	again, err := Pay(t.Context(), client, order)
	require.NoError(t, err)
	require.Equal(t, first, again)

	_, err = Pay(ctx, client, Order{"8", 500, "visa"})
	require.ErrorIs(t, err, context.Canceled, "no payment begins after the cancellation")
}

func TestThePagePaysOnce(t *testing.T) {
	client := hapaxtest.NewStore(t).Client()
	pay := func(order Order) (Receipt, error) { return Pay(t.Context(), client, order) }
	_, err := pay(Order{"7", 500, "empty"})
	require.ErrorIs(t, err, errDeclined)
	first, err := pay(Order{"7", 500, "visa"})
	require.NoError(t, err)
	again, _ := pay(Order{"7", 500, "visa"})
	require.Equal(t, first, again)
	_, err = pay(Order{"7", 900, "visa"})
	require.ErrorIs(t, err, hapax.ErrKeyReused)
	_, err = pay(Order{Cents: 500})
	require.ErrorIs(t, err, hapax.ErrArgument)
}

func TestNoSecondPaymentAfterACrash(t *testing.T) {
	store := hapaxtest.NewStore(t)
	order := Order{ID: "7", Cents: 500, Card: "visa"}

	store.MakeNextOutcomeUnknown() // as if the process died after the payment
	if _, err := Pay(t.Context(), store.Client(), order); !errors.Is(err, hapax.ErrNotRecorded) {
		t.Fatal(err)
	}
	if _, err := Pay(t.Context(), store.Client(), order); !errors.Is(err, hapax.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}
