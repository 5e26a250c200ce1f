// Shop takes orders over HTTP. Payment, mail and statistics work on them, each at its own pace.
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

// An Order is the value of the records in both topics. Their key is the customer.
type Order struct {
	Customer, Item string
	Cents          int
}

var orders, paid = samsa.JSON[Order]("orders"), samsa.JSON[Order]("paid")

// A shop has what its services share.
type shop struct {
	client   *samsa.Client
	producer *samsa.Producer
	charge   func(id string, o Order) error // charges an id only once
	mail     func(ctx context.Context, o Order) error
	sales    sync.Map // cents by item
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{Dir: "data"})
	check(err)
	s := open(ctx, broker.Client())
	server := &http.Server{Addr: "localhost:8080", Handler: s.routes()}
	context.AfterFunc(ctx, func() { _ = server.Shutdown(context.Background()) })
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			check(err)
		}
	}()
	check(s.run(ctx)) // until the program is asked to stop
	check(broker.Close())
}

func open(ctx context.Context, client *samsa.Client) *shop {
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: orders.Name, Partitions: 6}))
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: paid.Name, Partitions: 6, Retention: -1})) // for ever, for the statistics
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	return &shop{
		client: client, producer: producer,
		charge: func(string, Order) error { return nil }, // a real shop calls its bank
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
		} // else the order is safe
	})
	mux.HandleFunc("GET /sales", func(w http.ResponseWriter, _ *http.Request) {
		s.sales.Range(func(item, cents any) bool { _, err := fmt.Fprintln(w, item, cents); return err == nil })
	})
	return mux
}

// run runs the services until ctx ends, or until one of them fails for good.
func (s *shop) run(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return handle.RunTyped(ctx, s.client, handle.Config{Group: "payment"}, orders, s.pay) })
	all.Go(func() error { return handle.RunTyped(ctx, s.client, handle.Config{Group: "mail"}, paid, s.mail) })
	all.Go(func() error { return s.count(ctx) })
	return all.Wait()
}

// pay gets an order again after a crash. Then the order has the same place, and so the same id.
func (s *shop) pay(ctx context.Context, o Order) error {
	rec, _ := handle.Current(ctx)
	if err := s.charge(fmt.Sprintf("%d-%d", rec.Partition, rec.Offset), o); err != nil {
		return err // the order comes again
	}
	_, err := paid.Send(ctx, s.producer, []byte(o.Customer), o)
	return err
}

// count has the sales in memory. So it has no group, and begins with the first records after each start.
func (s *shop) count(ctx context.Context) error {
	all, err := s.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{paid.Name}, AllPartitions: true})
	if err != nil {
		return err
	}
	defer func() { _ = all.Close() }() // it has nothing to commit
	for sale, err := range paid.Read(all.Records(ctx)) {
		if _, bad := errors.AsType[*samsa.DecodeError](err); bad { // it would end each next start too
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
