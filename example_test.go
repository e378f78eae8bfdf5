package hapax_test

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

func charge(_ context.Context, id string, amount int) (receipt string, err error) {
	return fmt.Sprint("paid ", amount, " for ", id), nil
}

func ExampleClient_Run() {
	ctx := context.Background()
	client := hapax.New(redis.NewClient(&redis.Options{Addr: "localhost:6379", ContextTimeoutEnabled: true}))
	pay := func(ctx context.Context, op *hapax.Operation) (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second) // finish even if the caller gives up
		defer cancel()
		return charge(ctx, op.ID, 5)
	}
	result, err := client.Run(ctx, "order:7", pay, hapax.RunOptions{Fingerprint: map[string]int{"amount": 5}})
	if err != nil {
		fmt.Println("try again, or look at the error:", err)
		return
	}
	fmt.Println(string(result.Value), result.Replayed)
}
