// Rides runs a small ride-hailing company on a cluster of Kafka, with the same client as on Samsa.
//
// Passengers request rides. Each request is a record of the topic ride_requested, and its key is
// the zone of the pickup. Three services read the topic, each as a consumer group of its own:
//
//   - matching finds a driver and writes the answer to the topic ride_matched
//   - payment adds up the money
//   - notification informs the passengers
//
// The exit code is 1 if a service has missed a ride, or if anything failed.
//
//	go run ./rides -brokers localhost:9092
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/remote"
	"golang.org/x/sync/errgroup"
)

const (
	requested = "ride_requested"
	matched   = "ride_matched"
	zones     = 20
)

func main() {
	brokers := flag.String("brokers", "", "addresses of Kafka's brokers, with commas between them")
	rides := flag.Int("rides", 10_000, "number of rides")
	flag.Parse()
	if *brokers == "" || *rides < 1 || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if err := run(ctx, strings.Split(*brokers, ","), *rides); err != nil {
		fmt.Fprintln(os.Stderr, "rides:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, brokers []string, rides int) (err error) {
	// These lines are all that differs from a program on Samsa.
	kafka := &remote.Kafka{AcceptWeaker: true}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: brokers, Transport: kafka})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()

	for _, topic := range []string{requested, matched} {
		if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 6, Retention: -1}); err != nil {
			return err
		}
	}
	answers, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	// Each run of the program has groups of its own, because it counts its own rides.
	began := time.Now()
	life := strconv.FormatInt(began.UnixNano(), 36)
	work, ctx := errgroup.WithContext(ctx)
	for name, do := range map[string]func([]samsa.Record) error{
		"matching":     func(rides []samsa.Record) error { return match(ctx, answers, rides) },
		"payment":      func([]samsa.Record) error { return nil },
		"notification": func([]samsa.Record) error { return nil },
	} {
		work.Go(func() error {
			if err := serve(ctx, client, name+"-"+life, life, rides, do); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			fmt.Printf("%5.1f s  %s has handled %d rides\n", time.Since(began).Seconds(), name, rides)
			return nil
		})
	}
	work.Go(func() error { return request(ctx, client, life, rides) })
	return work.Wait()
}

// request sends the rides of all passengers.
func request(ctx context.Context, client *samsa.Client, life string, rides int) error {
	p, err := client.NewProducer(samsa.ProducerConfig{Compression: samsa.Zstd})
	if err != nil {
		return err
	}
	records := make([]samsa.Record, rides)
	for i := range records {
		records[i] = samsa.Record{
			Topic: requested, Key: fmt.Append(nil, "zone-", i%zones), Value: strconv.AppendInt(nil, int64(i), 10),
			Headers: []samsa.Header{{Key: "run", Value: []byte(life)}},
		}
	}
	_, err = p.SendAll(ctx, records)
	return err
}

// serve handles all rides of this run as a member of a group. It requires that the rides of a zone
// come in order.
func serve(ctx context.Context, client *samsa.Client, group, life string, rides int, do func([]samsa.Record) error) (err error) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{requested}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, consumer.Close()) }()
	newest := make(map[string]int)
	for seen := 0; seen < rides; {
		records, err := consumer.Poll(ctx, 1000)
		if err != nil {
			return err
		}
		var fresh []samsa.Record
		for _, rec := range records {
			if string(rec.Headers[0].Value) != life {
				continue // of an earlier run
			}
			n, err := strconv.Atoi(string(rec.Value))
			if err != nil {
				return err
			}
			zone := string(rec.Key)
			if last, known := newest[zone]; known && n != last+zones {
				return fmt.Errorf("%s: ride %d came after ride %d", zone, n, last)
			}
			newest[zone] = n
			fresh = append(fresh, rec)
		}
		if err := do(fresh); err != nil {
			return err
		}
		if err := consumer.Commit(ctx, records...); err != nil {
			return err
		}
		seen += len(fresh)
	}
	return nil
}

// match finds a driver for each ride.
func match(ctx context.Context, p *samsa.Producer, rides []samsa.Record) error {
	answers := make([]samsa.Record, len(rides))
	for i, ride := range rides {
		answers[i] = samsa.Record{Topic: matched, Key: ride.Key, Value: append([]byte("driver of ride "), ride.Value...)}
	}
	_, err := p.SendAll(ctx, answers)
	return err
}
