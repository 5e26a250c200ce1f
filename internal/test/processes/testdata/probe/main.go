// Probe is a broker, an application and a worker that use only the API of the previous
// release. The tests build it with that release and with this one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport/tcp"
)

var (
	brokers = flag.String("brokers", "", "addresses of all brokers")
	voters  = flag.Int("voters", 1, "how many of the first brokers vote")
	id      = flag.Int("id", 1, "ID of this broker")
	data    = flag.String("data", "", "directory of this broker")
	round   = flag.Int("round", 0, "how often the application has run on this cluster")
	group   = flag.String("group", "", "group and topic of a worker")
	limit   = flag.String("limit", "", "file that limits the progress of a worker")
	_       = flag.String("certs", "", "ignored")
)

func main() {
	check(flag.CommandLine.Parse(os.Args[2:]))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	switch addrs := strings.Split(*brokers, ","); os.Args[1] {
	case "broker":
		serve(ctx, addrs)
	case "worker":
		work(ctx, addrs)
	default:
		application(ctx, addrs)
	}
}

func serve(ctx context.Context, addrs []string) {
	cfg := samsa.Config{ID: samsa.BrokerID(*id), Addr: addrs[*id-1], Dir: *data, Logger: slog.Default()}
	for i, addr := range addrs[:*voters] {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: addr})
	}
	cfg.Transport = must(tcp.New(tcp.Config{Listener: must(net.Listen("tcp", cfg.Addr))}))
	broker := must(samsa.Open(ctx, cfg))
	select {
	case <-ctx.Done():
	case <-broker.Done():
		check(broker.Err())
	}
	last, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(broker.Shutdown(last))
}

const perRound = 100

// application checks the records, commits and dead letter of earlier rounds, and adds its own.
// A record's value is its offset.
func application(ctx context.Context, addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	client := must(samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: must(tcp.New(tcp.Config{}))}))
	producer := must(client.NewProducer(samsa.ProducerConfig{}))
	first, end := *round*perRound, (*round+1)*perRound
	for _, topic := range []string{"events", "table"} {
		check(client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Compact: topic == "table"}))
		check(client.AlterTopic(ctx, samsa.TopicConfig{Name: topic, MaxBatchBytes: 1<<20 + end}))
		var records []samsa.Record
		for n := first; n < end; n++ {
			text := fmt.Append(nil, n)
			records = append(records, samsa.Record{
				Topic: topic, Key: text, Value: text, Headers: []samsa.Header{{Key: "n", Value: text}}, Time: time.Now().Add(-48 * time.Hour),
			})
		}
		must(producer.SendAll(ctx, records))
		next := 0
		for rec, err := range client.Topic(topic).Partition(0).Range(ctx, 0, -1) {
			check(err)
			equal(topic, fmt.Sprint(next, next, next, next), fmt.Sprintf("%d %s %s %s", rec.Offset, rec.Key, rec.Value, rec.Headers[0].Value))
			next++
		}
		equal("end of "+topic, end, next)
	}

	consumer := must(client.NewConsumer(samsa.ConsumerConfig{Group: "reader", Topics: []string{"events"}}))
	records := must(consumer.Poll(ctx, perRound))
	equal("first offset of the group", first, int(records[0].Offset))
	for int(records[len(records)-1].Offset) < end-1 {
		records = must(consumer.Poll(ctx, perRound))
	}
	check(consumer.Commit(ctx, records...))
	check(consumer.Close())

	runHandler(ctx, client, first, end)
	check(client.Close())
}

// runHandler handles the previous round's dead letter and this round's records, of which the
// first becomes a dead letter.
func runHandler(ctx context.Context, client *samsa.Client, first, end int) {
	letters := func() (all []handle.Letter) {
		for letter, err := range handle.Letters(ctx, client, "handler") {
			all = append(all, must(letter, err))
		}
		return all
	}
	var mu sync.Mutex
	missing := make(map[string]bool)
	for n := first; n < end; n++ {
		missing[strconv.Itoa(n)] = true
	}
	if first > 0 {
		old := letters()
		equal("dead letters", 1, len(old))
		missing[strconv.Itoa(first-perRound)] = true
		check(handle.SendBack(ctx, client, "handler", old...))
	}
	running, stop := context.WithCancel(ctx)
	var handler sync.WaitGroup
	handler.Go(func() {
		check(handle.Run(running, client, handle.Config{Group: "handler", Topics: []string{"events"}}, func(_ context.Context, rec samsa.Record) error {
			equal("handled record", "events "+string(rec.Value)+" 1", fmt.Sprint(rec.Topic, " ", rec.Offset, len(rec.Headers)))
			mu.Lock()
			defer mu.Unlock()
			delete(missing, string(rec.Value))
			if int(rec.Offset) == first {
				return handle.Permanent(errors.New("rejected"))
			}
			return nil
		}))
	})
	for ; ; time.Sleep(10 * time.Millisecond) {
		mu.Lock()
		left := len(missing)
		mu.Unlock()
		equal(fmt.Sprint("waiting for ", left, " records and the dead letter"), nil, ctx.Err())
		if left == 0 {
			if now := letters(); len(now) == 1 && int(now[0].Record.Offset) == first {
				break
			}
		}
	}
	stop()
	handler.Wait()
}

func equal(what string, want, got any) {
	if want != got {
		log.Panicf("%s: got %v, want %v", what, got, want)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
