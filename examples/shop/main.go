// Shop accepts orders over HTTP. Its payment, mail and statistics services process them
// independently, each at its own pace.
//
//	go run ./examples/shop
//	curl -d '{"Customer":"ann","Item":"lamp","Cents":4200}' localhost:8080/orders
//	curl localhost:8080/sales
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os/signal"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// An Order is the JSON value of the records in both topics. The record key is the customer.
type Order struct {
	Customer, Item string
	Cents          int
}

var orders, paid = samsa.JSON[Order]("orders"), samsa.JSON[Order]("paid")

// A shop holds the state that the HTTP handlers and the services share.
type shop struct {
	client   *samsa.Client
	producer *samsa.Producer
	charge   func(id string, o Order) error // must be idempotent for each id
	mail     func(ctx context.Context, o Order) error
	sales    sync.Map // total cents per item
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{Dir: "data"})
	check(err)
	s := newShop(ctx, broker.Client())
	server := &http.Server{Addr: "localhost:8080", Handler: s.routes()}
	context.AfterFunc(ctx, func() { _ = server.Shutdown(context.Background()) })
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			check(err)
		}
	}()
	check(s.run(ctx)) // blocks until SIGINT or SIGTERM
	check(broker.Close())
}

// newShop creates the topics if necessary and returns a shop that uses them.
func newShop(ctx context.Context, client *samsa.Client) *shop {
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: orders.Name, Partitions: 6}))
	// Keep paid orders forever, because the sales totals are rebuilt from them.
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: paid.Name, Partitions: 6, Retention: -1}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	return &shop{
		client: client, producer: producer,
		charge: func(string, Order) error { return nil }, // A real shop would call its payment provider.
		mail:   func(_ context.Context, o Order) error { _, err := fmt.Println("thanked", o.Customer); return err },
	}
}

func (s *shop) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var o Order
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil || o.Customer == "" {
			http.Error(w, "send an order with a Customer, as JSON", http.StatusBadRequest)
		} else if _, err := orders.Send(r.Context(), s.producer, []byte(o.Customer), o); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} // Otherwise the order is committed, and the response is 200 OK.
	})
	mux.HandleFunc("GET /sales", func(w http.ResponseWriter, _ *http.Request) {
		s.sales.Range(func(item, cents any) bool { _, err := fmt.Fprintln(w, item, cents); return err == nil })
	})
	return mux
}

// run runs the services until ctx is done or one of them fails permanently.
func (s *shop) run(ctx context.Context) error {
	services, ctx := errgroup.WithContext(ctx)
	services.Go(func() error { return handle.RunTyped(ctx, s.client, handle.Config{Group: "payment"}, orders, s.pay) })
	services.Go(func() error { return handle.RunTyped(ctx, s.client, handle.Config{Group: "mail"}, paid, s.mail) })
	services.Go(func() error { return s.countSales(ctx) })
	return services.Wait()
}

// pay charges for an order and publishes it to the paid topic. An order may be redelivered after a
// crash, so its partition and offset, which do not change, serve as the idempotency key of the
// charge.
func (s *shop) pay(ctx context.Context, o Order) error {
	rec, _ := handle.Current(ctx)
	if err := s.charge(fmt.Sprintf("%d-%d", rec.Partition, rec.Offset), o); err != nil {
		return err // The order will be retried.
	}
	_, err := paid.Send(ctx, s.producer, []byte(o.Customer), o)
	return err
}

// countSales maintains the sales totals. They are held only in memory, so the consumer has no group
// and rereads the topic from the beginning on every start.
func (s *shop) countSales(ctx context.Context) error {
	consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{paid.Name}, AllPartitions: true})
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close() }() // There are no offsets to commit.
	for sale, err := range paid.Read(consumer.Records(ctx)) {
		// Skip a malformed record, or every restart would fail on it.
		if _, malformed := errors.AsType[*samsa.DecodeError](err); malformed {
			log.Println("left out:", err)
			continue
		}
		if err != nil {
			return err
		}
		cents, _ := s.sales.LoadOrStore(sale.Value.Item, 0)
		s.sales.Store(sale.Value.Item, cents.(int)+sale.Value.Cents)
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
