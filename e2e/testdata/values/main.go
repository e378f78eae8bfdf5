// This program gives random values to Run, and prints what a user or a later release can see of them. The test
// adds a file that defines seed and types, and builds both.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

var random = rand.New(rand.NewPCG(seed, 1))

func oneOf[T any](all ...T) T { return all[random.IntN(len(all))] }

// fill also sets unexported fields. A map gets at most one entry, because its order decides which error comes first.
func fill(v reflect.Value, depth int) {
	if v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem(); depth == 0 || random.IntN(6) == 0 {
		return
	}
	if v.Type() == reflect.TypeFor[time.Time]() {
		v.Set(reflect.ValueOf(time.Unix(random.Int64N(9), 0).UTC()))
		return
	}
	switch v.Kind() {
	case reflect.Int64:
		v.SetInt(random.Int64() >> random.IntN(64))
	case reflect.Float64:
		v.SetFloat(oneOf(0.5, 1e21, random.Float64()))
	case reflect.String:
		v.SetString(oneOf("a", "é<", "123456789012345", "1234567890123456", "b", "c", "d", "\xff"))
	case reflect.Interface:
		v.Set(newValue(oneOf(types...), depth-1))
	case reflect.Pointer:
		v.Set(newValue(v.Type().Elem(), depth-1).Addr())
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(newValue(v.Type().Key(), depth-1), newValue(v.Type().Elem(), depth-1))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), depth-1)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), depth-1)
		}
	}
}

func newValue(t reflect.Type, depth int) reflect.Value {
	v := reflect.New(t).Elem()
	fill(v, depth)
	return v
}

// printer prints the arguments that the server stores.
type printer struct{}

func (printer) DialHook(next redis.DialHook) redis.DialHook { return next }

func (printer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (printer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		for args := cmd.Args(); len(args) > 1; args = args[1:] {
			if word, _ := args[0].(string); word == "fingerprint" || word == "label" || word == "result" {
				fmt.Printf("%s %q\n", word, args[1])
			}
		}
		return next(ctx, cmd)
	}
}

func run(rdb *redis.Client, key string, fingerprint, value any) {
	c := hapax.New(rdb) // a client gives each warning only once
	defer c.Close()
	defer func() {
		if recover() != nil { // the marshaler of an embedded nil pointer
			fmt.Println("panic")
		}
	}()
	got, err := c.Run(context.Background(), key, func(context.Context, *hapax.Operation) (any, error) { return value, nil },
		hapax.RunOptions{Fingerprint: fingerprint, Prefix: os.Args[2], Lease: time.Hour, StoreTimeout: time.Hour})
	if err != nil {
		fmt.Printf("error %q\n", err)
		return
	}
	decode(got)
}

func decode(r hapax.Result) {
	var back any
	err := r.Decode(&back)
	fmt.Printf("decoded %s, %v\n", withTypes(back), err)
}

// withTypes tells a float64 from an int64 and a json.Number.
func withTypes(v any) string {
	if list, ok := v.([]any); ok && len(list) > 0 {
		return fmt.Sprintf("%T in %#v", list[0], v)
	}
	return fmt.Sprintf("%T %#v", v, v)
}

func digits(most int) string {
	return strconv.FormatUint(1e19+random.Uint64N(8e18), 10)[:1+random.IntN(most)]
}

func main() {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
	rdb := redis.NewClient(&redis.Options{Addr: os.Args[1], ReadTimeout: time.Minute})
	rdb.AddHook(printer{})
	for i := range 10 * len(types) {
		v := newValue(types[i%len(types)], 6)
		value := oneOf(v, v.Addr()).Interface()
		fmt.Println("value", i, v.Type())
		run(rdb, fmt.Sprint("fingerprint:", i), value, 1)
		run(rdb, fmt.Sprint("value:", i), nil, value)
		number := oneOf("", "-") + digits(20) + oneOf("", "", "."+digits(12), "e400")
		text := oneOf("N", "[N]", `["N"]`, `[1e400,"N"]`, "[N,", "N N")
		decode(hapax.Result{Value: json.RawMessage(strings.ReplaceAll(text, "N", number))})
	}
}
