// The Go side of LanguagesTest: peer PORT KEY... runs each key in the mode with which it begins.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

func main() {
	const id int64 = 1234567890123456789
	client := hapax.New(redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1], ReadTimeout: time.Minute}))
	for _, key := range os.Args[2:] {
		mode, _, _ := strings.Cut(key, ":")
		result, err := client.Run(context.Background(), key, func(context.Context, *hapax.Operation) (any, error) {
			return []any{"go", id}, nil
		}, hapax.RunOptions{Mode: hapax.Mode(mode), Fingerprint: map[string]any{"to": "Zoë", "amount": 1.5, "id": id}, StoreTimeout: time.Minute})
		if err != nil {
			log.Fatal(err)
		}
		var value []any
		if err := result.Decode(&value); err != nil {
			log.Fatal(err)
		}
		fmt.Println(value...)
	}
}
