// Rides simulates a small ride-hailing company on a Kafka cluster, using the ordinary Samsa client.
//
// Passengers request rides. Each request is a record in the topic ride_requested, keyed by the
// pickup zone. Three services read the topic, each in a separate consumer group:
//
//   - matching finds a driver and writes the result to the topic ride_matched
//   - payment and notification are placeholders that only consume the requests
//
// The exit code is 1 if a service misses a ride or anything else fails.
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
	rideRequestedTopic = "ride_requested"
	rideMatchedTopic   = "ride_matched"
	pickupZoneCount    = 20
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
	// The transport is the only difference from a program that runs on Samsa.
	kafka := &remote.Kafka{AcceptWeaker: true}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: brokers, Transport: kafka})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()

	for _, topic := range []string{rideRequestedTopic, rideMatchedTopic} {
		if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 6, Retention: -1}); err != nil {
			return err
		}
	}
	matchProducer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	// Each run uses new groups, because it counts only its own rides.
	began := time.Now()
	runID := strconv.FormatInt(began.UnixNano(), 36)
	work, ctx := errgroup.WithContext(ctx)
	for name, process := range map[string]func([]samsa.Record) error{
		"matching":     func(rides []samsa.Record) error { return matchDrivers(ctx, matchProducer, rides) },
		"payment":      func([]samsa.Record) error { return nil },
		"notification": func([]samsa.Record) error { return nil },
	} {
		work.Go(func() error {
			if err := runService(ctx, client, name+"-"+runID, runID, rides, process); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			fmt.Printf("%5.1f s  %s has handled %d rides\n", time.Since(began).Seconds(), name, rides)
			return nil
		})
	}
	work.Go(func() error { return requestRides(ctx, client, runID, rides) })
	return work.Wait()
}

// requestRides produces all ride requests, with the run ID in a header.
func requestRides(ctx context.Context, client *samsa.Client, runID string, rides int) error {
	p, err := client.NewProducer(samsa.ProducerConfig{Compression: samsa.Zstd})
	if err != nil {
		return err
	}
	records := make([]samsa.Record, rides)
	for i := range records {
		records[i] = samsa.Record{
			Topic: rideRequestedTopic, Key: fmt.Append(nil, "zone-", i%pickupZoneCount), Value: strconv.AppendInt(nil, int64(i), 10),
			Headers: []samsa.Header{{Key: "run", Value: []byte(runID)}},
		}
	}
	_, err = p.SendAll(ctx, records)
	return err
}

// runService joins a group and passes all rides of this run to process. It fails if the rides of a
// zone arrive out of order.
func runService(ctx context.Context, client *samsa.Client, group, runID string, rides int, process func([]samsa.Record) error) (err error) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{rideRequestedTopic}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, consumer.Close()) }()
	lastRide := make(map[string]int)
	for seen := 0; seen < rides; {
		records, err := consumer.Poll(ctx, 1000)
		if err != nil {
			return err
		}
		var current []samsa.Record
		for _, rec := range records {
			if string(rec.Headers[0].Value) != runID {
				continue // left over from an earlier run
			}
			n, err := strconv.Atoi(string(rec.Value))
			if err != nil {
				return err
			}
			zone := string(rec.Key)
			if last, known := lastRide[zone]; known && n != last+pickupZoneCount {
				return fmt.Errorf("%s: ride %d came after ride %d", zone, n, last)
			}
			lastRide[zone] = n
			current = append(current, rec)
		}
		if err := process(current); err != nil {
			return err
		}
		if err := consumer.Commit(ctx, records...); err != nil {
			return err
		}
		seen += len(current)
	}
	return nil
}

// matchDrivers assigns a driver to each ride and produces the results.
func matchDrivers(ctx context.Context, p *samsa.Producer, rides []samsa.Record) error {
	matches := make([]samsa.Record, len(rides))
	for i, ride := range rides {
		matches[i] = samsa.Record{Topic: rideMatchedTopic, Key: ride.Key, Value: append([]byte("driver of ride "), ride.Value...)}
	}
	_, err := p.SendAll(ctx, matches)
	return err
}
