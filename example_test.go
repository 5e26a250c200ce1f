package samsa_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// This example starts a single in-memory broker, sends two records, and reads them back in a
// consumer group.
func Example() {
	if err := sendAndReadRecord(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// ada: tea
	// ada: milk
}

func sendAndReadRecord(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 3}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for _, order := range []string{"tea", "milk"} {
		rec := samsa.Record{Topic: "orders", Key: []byte("ada"), Value: []byte(order)}
		if _, err := producer.Send(ctx, rec); err != nil { // returns once the record is acknowledged
			return err
		}
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{"orders"}})
	if err != nil {
		return err
	}
	served := 0
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		fmt.Printf("%s: %s\n", rec.Key, rec.Value)
		if served++; served == 2 {
			return consumer.Commit(ctx, rec) // leaving the loop does not mark this record as processed
		}
	}
	return nil
}

type ride struct {
	From, To string
}

// This example sends and reads Go values instead of bytes.
func ExampleTypedTopic() {
	if err := sendRide(context.Background(), samsa.JSON[ride]("rides")); err != nil {
		log.Fatal(err)
	}
	// Output: from Soho to the airport
}

func sendRide(ctx context.Context, rides samsa.TypedTopic[ride]) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: rides.Name}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	if _, err := rides.Send(ctx, producer, []byte("ann"), ride{"Soho", "the airport"}); err != nil {
		return err
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "matching", Topics: []string{rides.Name}})
	if err != nil {
		return err
	}
	for m, err := range rides.Read(consumer.Records(ctx)) {
		if err != nil {
			return err
		}
		fmt.Printf("from %s to %s\n", m.Value.From, m.Value.To)
		break
	}
	return nil
}

// assignRoundRobin assigns partition 0 of each topic to the first member, partition 1 to the
// second, and so on.
func assignRoundRobin(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int {
	owners := make([][]int, len(topics))
	for t, topic := range topics {
		for p := range topic.Partitions {
			owners[t] = append(owners[t], p%len(members)) // an index into members
		}
	}
	return owners
}

// Register a custom assignor on every broker. Consumers select it by name.
func ExampleAssignor() {
	broker, err := samsa.Open(context.Background(), samsa.Config{InMemory: true, Assignors: map[string]samsa.Assignor{"by-number": assignRoundRobin}})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	consumer, err := broker.Client().NewConsumer(samsa.ConsumerConfig{
		Group: "kitchen", Topics: []string{"orders"}, Assignor: "by-number",
	})
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()

	// An assignor is a plain function, so you can test it without a broker.
	members := []samsa.GroupMember{{Member: "a"}, {Member: "b"}}
	fmt.Println(assignRoundRobin(members, []samsa.GroupTopic{{Name: "orders", Partitions: 5}}))
	// Output: [[0 1 0 1 0]]
}

// This example lets billing read all topics that start with "rides.", and shuts out all other clients but admin.
func ExampleClient_CreateACLs() {
	ctx := context.Background()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer broker.Close()
	client := broker.Client()

	err = errors.Join(client.AddSuperUser(ctx, "admin"), client.CreateACLs(ctx,
		samsa.ACL{Principal: "billing", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: "rides.", Prefixed: true},
		samsa.ACL{Principal: "billing", Operation: samsa.ACLRead, Resource: samsa.ResourceGroup, Name: "invoices"},
	))
	if err == nil {
		err = client.EnforceACLs(ctx, true)
	}
	if err != nil {
		fmt.Println(err)
		return
	}

	p, err := client.Permissions(ctx)
	fmt.Println(p.Enforced, p.SuperUsers, err)
	for _, a := range p.ACLs {
		fmt.Println(a.Principal, a.Operation, a.Resource, a.Name)
	}
	// Output:
	// true [User:admin] <nil>
	// User:billing read topic rides.
	// User:billing read group invoices
}

// This example runs three brokers in one process. The client keeps working when one of them shuts
// down.
func Example_cluster() {
	if err := runThreeBrokerCluster(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// brokers 3, replicas 3
	// offset 0
	// offset 1, with one broker less
}

func runThreeBrokerCluster(ctx context.Context) error {
	network := transport.NewNetwork()
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	var brokers []*samsa.Broker
	for _, v := range voters { // Open does not wait for the other brokers
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network})
		if err != nil {
			return err
		}
		defer broker.Close() // has no effect after Shutdown
		brokers = append(brokers, broker)
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a", "b", "c"}, Transport: network})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil { // waits until the cluster has formed
		return err
	}
	info, err := client.Topic("orders").Partition(0).Info(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("brokers %d, replicas %d\n", len(client.Cluster().Brokers), len(info.Replicas))

	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	rec, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("tea")})
	if err != nil {
		return err
	}
	fmt.Printf("offset %d\n", rec.Offset)

	if err := brokers[info.Leader-1].Shutdown(ctx); err != nil { // hands the leadership over first
		return err
	}
	rec, err = producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("milk")})
	if err != nil {
		return err
	}
	fmt.Printf("offset %d, with one broker less\n", rec.Offset)
	return nil
}

// This example keeps an account as a log of changes. Three withdrawals race, and the account is
// never overdrawn, because each is stored only if it has seen all earlier changes.
func ExampleProducer_SendIf() {
	if err := raceWithdrawals(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Unordered output:
	// balance 100
	// balance 60
	// balance 20
	// declined
}

func raceWithdrawals(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "account", Retention: -1}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	account := client.Topic("account").Partition(0)
	if err := changeBalance(ctx, producer, account, 100); err != nil {
		return err
	}
	results := make(chan error)
	for range 3 {
		go func() { results <- changeBalance(ctx, producer, account, -40) }()
	}
	return errors.Join(<-results, <-results, <-results)
}

func changeBalance(ctx context.Context, producer *samsa.Producer, account *samsa.Partition, amount int) error {
	from, end, err := account.Bounds(ctx)
	if err != nil {
		return err
	}
	for balance := 0; ; {
		for rec, err := range account.Range(ctx, from, end.Offset) {
			if err != nil {
				return err
			}
			change, err := strconv.Atoi(string(rec.Value))
			if err != nil {
				return err
			}
			balance += change
		}
		if balance+amount < 0 {
			fmt.Println("declined")
			return nil
		}
		_, err := producer.SendIf(ctx, end, []samsa.Record{{Value: []byte(strconv.Itoa(amount))}})
		if conflict, ok := errors.AsType[*samsa.ConflictError](err); ok {
			from, end = end.Offset, conflict.End // read the rival's changes, and decide again
			continue
		}
		if err == nil {
			fmt.Println("balance", balance+amount)
		}
		return err
	}
}

// This example subscribes to a pattern, and receives the records of a topic that is created later.
func ExampleClient_NewConsumer_pattern() {
	if err := readMatchingTopics(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output: orders.eu: tea
}

func readMatchingTopics(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{"orders.*"}})
	if err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for _, topic := range []string{"returns.eu", "orders.eu"} {
		if err := client.CreateTopic(ctx, samsa.TopicConfig{Name: topic}); err != nil {
			return err
		}
		if _, err := producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte("tea")}); err != nil {
			return err
		}
	}
	recs, err := consumer.Poll(ctx, 10)
	for _, rec := range recs {
		fmt.Printf("%s: %s\n", rec.Topic, rec.Value)
	}
	return err
}

// This example serves a readiness endpoint for a load balancer.
func ExampleBroker_Ready() {
	broker, err := samsa.Open(context.Background(), samsa.Config{InMemory: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/ready", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 3*time.Second)
		defer cancel()
		if err := broker.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})

	probe := func() int {
		resp := httptest.NewRecorder()
		mux.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/ready", nil))
		return resp.Code
	}
	fmt.Println(probe())
	if err := broker.Close(); err != nil {
		fmt.Println(err)
	}
	fmt.Println(probe())
	// Output:
	// 200
	// 503
}

// This example keeps the latest price of each item in memory, and reads its own write.
func ExampleTable() {
	if err := lookUpPrices(context.Background(), samsa.JSON[int]("prices")); err != nil {
		log.Fatal(err)
	}
	// Output:
	// tea: 350 true
	// milk costs 120
	// tea costs 350
}

func lookUpPrices(ctx context.Context, prices samsa.TypedTopic[int]) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: prices.Name, Compact: true}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	if _, err := prices.Send(ctx, producer, []byte("milk"), 120); err != nil {
		return err
	}

	table, err := prices.OpenTable(ctx, client) // has the milk when it returns
	if err != nil {
		return err
	}
	defer table.Close()
	rec, err := prices.Send(ctx, producer, []byte("tea"), 350)
	if err != nil {
		return err
	}
	if err := table.Wait(ctx, rec); err != nil {
		return err
	}
	price, found, err := table.Get("tea")
	if err != nil {
		return err
	}
	fmt.Println("tea:", price, found)
	for entry, err := range table.All() { // Watch would go on with each change
		if err != nil {
			return err
		}
		fmt.Println(entry.Key, "costs", entry.Value)
	}
	return nil
}

// This example finds a transaction that holds back the readers of a topic, looks at its records, and
// aborts it. An operator would do so from another process.
func ExampleClient_AbortTransaction() {
	if err := abortStuckTransaction(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// billing of host-a is open in [{invoices 0}]
	// uncommitted: 1 tea
	// aborted: true
}

func abortStuckTransaction(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "invoices"}); err != nil {
		return err
	}
	transactor, err := client.NewTransactor(samsa.TransactorConfig{ID: "billing", Client: "host-a"})
	if err != nil {
		return err
	}
	err = transactor.Do(ctx, func(tx *samsa.Tx) error {
		if err := errors.Join(tx.Send(samsa.Record{Topic: "invoices", Value: []byte("1 tea")}), tx.Flush()); err != nil {
			return err
		}
		return inspectAndAbort(ctx, client)
	})
	fmt.Println("aborted:", errors.Is(err, samsa.ErrAborted))
	return nil
}

func inspectAndAbort(ctx context.Context, client *samsa.Client) error {
	unfinished, err := client.Transactions(ctx)
	if err != nil {
		return err
	}
	oldest := unfinished[0]
	fmt.Println(oldest.ID, "of", oldest.Client, "is", oldest.Status, "in", oldest.Partitions)

	partition := client.Topic("invoices").Partition(0)
	info, err := partition.Info(ctx)
	if err != nil {
		return err
	}
	for rec, err := range partition.ReadUncommitted().Range(ctx, info.Stable, info.HighWatermark) {
		if err != nil {
			return err
		}
		fmt.Printf("uncommitted: %s\n", rec.Value)
	}
	return client.AbortTransaction(ctx, oldest.ID)
}

// This example copies a topic in upper case. Each record is copied exactly once, although the first
// attempt fails after it has sent its output.
func ExampleTransactor() {
	if err := shoutOnce(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// TEA
	// CAKE
}

func shoutOnce(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := errors.Join(client.EnsureTopic(ctx, samsa.TopicConfig{Name: "quiet"}), client.EnsureTopic(ctx, samsa.TopicConfig{Name: "loud"})); err != nil {
		return err
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "shouters", Topics: []string{"quiet"}, Manual: true})
	if err != nil {
		return err
	}
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	if err != nil {
		return err
	}
	err = transactor.Do(ctx, func(tx *samsa.Tx) error {
		return tx.Send(samsa.Record{Topic: "quiet", Value: []byte("tea")}, samsa.Record{Topic: "quiet", Value: []byte("cake")})
	})
	if err != nil {
		return err
	}

	errHiccup := errors.New("hiccup")
	for _, result := range []error{errHiccup, nil, nil} {
		recs, err := consumer.Poll(ctx, 1)
		if err != nil {
			return err
		}
		err = transactor.Do(ctx, func(tx *samsa.Tx) error {
			return errors.Join(tx.Send(samsa.Record{Topic: "loud", Value: bytes.ToUpper(recs[0].Value)}), tx.Flush(), result)
		})
		if err != nil && !errors.Is(err, errHiccup) {
			return err
		}
	}

	for rec, err := range client.Topic("loud").Partition(0).Range(ctx, 0, -1) {
		if err != nil {
			return err
		}
		fmt.Println(string(rec.Value))
	}
	return nil
}

// A ledger keeps its entries together with the offsets of one group. The mutex stands for the
// transactions of a database.
type ledger struct {
	mu      sync.Mutex
	entries []string
	next    map[samsa.StoredPartition]samsa.Offset
}

func (l *ledger) Next(_ context.Context, _ string, partitions []samsa.StoredPartition) ([]samsa.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var offsets []samsa.Offset
	for _, p := range partitions {
		offset, ok := l.next[p]
		if !ok {
			offset = -1
		}
		offsets = append(offsets, offset)
	}
	return offsets, nil
}

func (l *ledger) Begin(_ context.Context, _ string, p samsa.StoredPartition, first samsa.Offset) (samsa.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.next[p]; !ok {
		l.next[p] = first
	}
	return l.next[p], nil
}

// book stores a record's effect and the next offset in one transaction.
func (l *ledger) book(rec samsa.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := rec.StoredPartition()
	if rec.Offset < l.next[p] {
		return // another owner of the partition has booked it
	}
	l.entries = append(l.entries, string(rec.Value))
	l.next[p] = rec.Offset + 1
}

// Each consumer continues at the offset in the ledger, although the previous one has committed nothing.
func ExampleExternalOffsets() {
	l := &ledger{next: make(map[samsa.StoredPartition]samsa.Offset)}
	if err := sendAndBook(context.Background(), l, "tea", "milk"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(l.entries)
	// Output: [tea milk]
}

func sendAndBook(ctx context.Context, l *ledger, orders ...string) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for _, order := range orders {
		if _, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte(order)}); err != nil {
			return err
		}
		if err := bookOne(ctx, client, l); err != nil {
			return err
		}
	}
	return nil
}

func bookOne(ctx context.Context, client *samsa.Client, l *ledger) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
		Group:           "books",
		Topics:          []string{"orders"},
		ExternalOffsets: l,
		Manual:          true,
	})
	if err != nil {
		return err
	}
	defer consumer.Close()
	recs, err := consumer.Poll(ctx, 1)
	for _, rec := range recs {
		l.book(rec)
	}
	return err
}
