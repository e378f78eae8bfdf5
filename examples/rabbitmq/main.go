// Command rabbitmq pays each order of the queue "payments" once. docs/brokers.md explains it.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

const (
	prefetch   = 32 // how many messages are handled at the same time
	retryDelay = 5 * time.Second
)

var errBadMessage = errors.New(`the message is not like {"order": "7", "cents": 500}`)

type consumer struct {
	client         *hapax.Client
	bank           bank
	reconcileAfter time.Duration
}

func (c consumer) pay(ctx context.Context, body []byte) error {
	var payment struct {
		Order string
		Cents int64
	}
	if json.Unmarshal(body, &payment) != nil || payment.Order == "" || payment.Cents <= 0 {
		return errBadMessage
	}
	_, err := c.client.Run(ctx, "pay:"+payment.Order, func(ctx context.Context, op *hapax.Operation) (any, error) {
		return c.bank.pay(context.WithoutCancel(ctx), op.ID, payment.Cents) // it has a timeout, and must outlast a shutdown
	}, hapax.RunOptions{
		Fingerprint:    map[string]any{"cents": payment.Cents},
		Retention:      14 * 24 * time.Hour,
		Wait:           10 * time.Second,
		Reconcile:      c.bank.lookUp,
		ReconcileAfter: c.reconcileAfter,
	})
	return err
}

func (c consumer) handle(ctx context.Context, delivery amqp.Delivery) error {
	err := c.pay(ctx, delivery.Body)
	switch {
	case err == nil, errors.Is(err, hapax.ErrNotReplayable):
		log.Printf("done: %q", delivery.Body)
		return delivery.Ack(false)
	case errors.Is(err, errBadMessage), errors.Is(err, hapax.ErrArgument), errors.Is(err, hapax.ErrKeyReused):
		log.Printf("dead letter: %q: %v", delivery.Body, err)
		return delivery.Reject(false)
	default:
		log.Printf("will retry: %q: %v", delivery.Body, err)
		time.Sleep(retryDelay) // RabbitMQ delivers a requeued message again at once
		return delivery.Reject(true)
	}
}

func subscribe(ctx context.Context, connection *amqp.Connection) (<-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	for queue, arguments := range map[string]amqp.Table{
		"payments":      {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "payments-dead"},
		"payments-dead": nil,
	} {
		if _, err := channel.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
			return nil, err
		}
	}
	if err := channel.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	return channel.ConsumeWithContext(ctx, "payments", "", false, false, false, false, nil)
}

func consume(ctx context.Context) error {
	options, err := redis.ParseURL(cmp.Or(os.Getenv("HAPAX_URL"), "redis://localhost:6379"))
	if err != nil {
		return fmt.Errorf("HAPAX_URL: %w", err)
	}
	options.ContextTimeoutEnabled = true
	c := consumer{client: hapax.New(redis.NewClient(options)), bank: bank{url: os.Getenv("BANK_URL")}}
	if c.bank.url == "" {
		return errors.New("BANK_URL is not set")
	}
	c.reconcileAfter, err = time.ParseDuration(cmp.Or(os.Getenv("RECONCILE_AFTER_SECONDS"), "60") + "s")
	if err != nil {
		return fmt.Errorf("RECONCILE_AFTER_SECONDS: %w", err)
	}
	connection, err := amqp.Dial(cmp.Or(os.Getenv("AMQP_URL"), "amqp://localhost:5672"))
	if err != nil {
		return err
	}
	defer connection.Close()
	deliveries, err := subscribe(ctx, connection)
	if err != nil {
		return err
	}

	log.Print("waiting for messages")
	var handlers sync.WaitGroup
	for delivery := range deliveries {
		handlers.Go(func() {
			if err := c.handle(ctx, delivery); err != nil {
				log.Printf("the message will come again: %v", err)
			}
		})
	}
	handlers.Wait()
	if ctx.Err() == nil {
		err = errors.New("RabbitMQ has closed the subscription")
	}
	// If Hapax was unreachable, some receipts may exist only in this process. Close names those that are left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(err, c.client.Drain(ctx), c.client.Close())
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := consume(ctx); err != nil {
		log.Fatal(err)
	}
}
