// Replay copies the recent records of one topic to another, at their original rate or faster. Use
// it, for example, to test a new version of a service against yesterday's orders.
//
//	go run ./examples/replay -addr 127.0.0.1:7071 -from orders -to orders-test -since 24h -speed 60
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
)

// A replay holds the settings of one run, as given by the flags.
type replay struct {
	from, to string
	since    time.Duration
	speed    float64
}

func main() {
	var r replay
	addr := flag.String("addr", "127.0.0.1:7071", "`addresses` of brokers")
	flag.StringVar(&r.from, "from", "", "read this `topic`")
	flag.StringVar(&r.to, "to", "", "send to this `topic`, which must exist")
	flag.DurationVar(&r.since, "since", time.Hour, "begin with the records of this `time` ago")
	flag.Float64Var(&r.speed, "speed", 0, "`times` as fast as the records came (default as fast as possible)")
	flag.Parse()
	if r.from == "" || r.to == "" || r.from == r.to || r.speed < 0 || flag.NArg() > 0 {
		log.Fatal("name two topics with -from and -to, and a -speed above 0; -help lists the flags")
	}
	transport, err := tcp.New(tcp.Config{})
	check(err)
	dialCtx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	client, err := samsa.Dial(dialCtx, samsa.DialConfig{Addrs: strings.Split(*addr, ","), Transport: transport})
	check(err)
	sent, err := r.run(context.Background(), client)
	check(err)
	fmt.Println("records sent:", sent)
}

// run copies the records and returns how many it sent. If it fails, some records may already have
// been written to the destination topic.
func (r replay) run(ctx context.Context, client *samsa.Client) (int64, error) {
	if _, err := client.Topic(r.to).Info(ctx); err != nil {
		return 0, err
	}
	positions, err := client.Group("replay").Positions(ctx, samsa.StartAt(time.Now().Add(-r.since)), r.from)
	if err != nil {
		return 0, err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return 0, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var sent atomic.Int64
	done := func(_ samsa.Record, err error) {
		if sent.Add(1); err != nil {
			fail(err)
		}
	}
	oldest, begin := r.oldestTime(ctx, client, positions), time.Now()
	var readers sync.WaitGroup
	// Each partition has its own order, so replay the partitions concurrently.
	for _, pos := range positions {
		readers.Go(func() {
			for rec, err := range client.Topic(r.from).Partition(pos.Partition).Range(ctx, pos.Offset, -1) {
				if err != nil {
					fail(err)
					return
				}
				if r.speed > 0 {
					select {
					case <-time.After(time.Duration(float64(rec.Time.Sub(oldest))/r.speed) - time.Since(begin)):
					case <-ctx.Done(): // Range stops at the next iteration.
						continue
					}
				}
				producer.SendAsync(ctx, samsa.Record{Topic: r.to, Key: rec.Key, Value: rec.Value, Headers: rec.Headers}, done)
			}
		})
	}
	readers.Wait()
	err = producer.Close() // Queued records outlive ctx, so wait for them even after a failure.
	return sent.Load(), cmp.Or(context.Cause(ctx), err)
}

// oldestTime returns the earliest timestamp among the records at the given positions, or the zero
// time if there are none.
func (r replay) oldestTime(ctx context.Context, client *samsa.Client, positions []samsa.Position) (oldest time.Time) {
	for _, pos := range positions {
		for rec, err := range client.Topic(r.from).Partition(pos.Partition).Range(ctx, pos.Offset, -1) {
			if err == nil && (oldest.IsZero() || rec.Time.Before(oldest)) {
				oldest = rec.Time
			}
			break
		}
	}
	return oldest
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
