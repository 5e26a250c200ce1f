package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

const topic = "ride_requested"

// runService connects to the brokers as a client, sends rides and consumes them in three consumer
// groups. It exits the program if a ride is lost, duplicated or reordered.
func runService(ctx context.Context) {
	startCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client, err := samsa.Dial(startCtx, samsa.DialConfig{Addrs: strings.Split(*brokerAddrs, ","), Transport: newTransport(nil)})
	exitOnError(err)
	// EnsureTopic blocks until three brokers are up.
	exitOnError(client.EnsureTopic(startCtx, samsa.TopicConfig{Name: topic, Partitions: 6, Replicas: 3}))
	logEvent("3 brokers are up")

	groups := []*consumerGroup{{name: "matching"}, {name: "payment"}, {name: "analytics"}}
	var consumers sync.WaitGroup
	for _, g := range groups {
		consumers.Go(func() { g.consumeRides(ctx, client) })
	}
	sendRides(ctx, client)
	consumers.Wait()
	for len(client.Cluster().UnderReplicated) > 0 && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
	}
	logEvent("every group has read everything; all replicas are in sync")
	exitOnError(client.Close())

	fmt.Printf("\n%-12s%10s%8s%10s%14s\n", "group", "received", "lost", "repeated", "out of order")
	for _, g := range groups {
		fmt.Printf("%-12s%10d%8d%10d%14d\n", g.name, g.received, *rideCount-g.received, g.repeated, g.outOfOrder)
		if g.received < *rideCount || g.repeated > 0 || g.outOfOrder > 0 {
			err = errors.New("rides were lost or repeated, or came out of order")
		}
	}
	exitOnError(err)
}

// sendRides sends the rides in small batches, and logs a line after each quarter of them is
// acknowledged.
func sendRides(ctx context.Context, client *samsa.Client) {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	exitOnError(err)
	ride := 0
	for quarter := 1; quarter <= 4; quarter++ {
		var slowest time.Duration
		for end := *rideCount * quarter / 4; ride < end; {
			batch := make([]samsa.Record, min(50, end-ride))
			for i := range batch {
				zone := fmt.Append(nil, "zone ", ride%50) // Keying by zone keeps each zone's rides in order.
				batch[i] = samsa.Record{Topic: topic, Key: zone, Value: fmt.Append(nil, ride)}
				ride++
			}
			begin := time.Now()
			_, err := producer.SendAll(ctx, batch)
			exitOnError(err)
			slowest = max(slowest, time.Since(begin))
		}
		logEvent("%d rides are acknowledged; the slowest answer took %v", ride, slowest.Round(time.Millisecond))
	}
}

// A consumerGroup counts the rides that one consumer group receives.
type consumerGroup struct {
	name                           string
	received, repeated, outOfOrder int
}

// consumeRides consumes until the group has received every ride, or until no record has arrived for
// 30 s.
func (g *consumerGroup) consumeRides(ctx context.Context, client *samsa.Client) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: g.name, Topics: []string{topic}})
	exitOnError(err)
	ctx, stop := context.WithCancel(ctx)
	idleTimer := time.AfterFunc(30*time.Second, stop)
	seen, newest := make(map[int]bool), make(map[string]int) // newest holds the highest ride number per zone.
	for record, err := range consumer.Records(ctx) {
		exitOnError(err)
		idleTimer.Reset(30 * time.Second)
		ride, err := strconv.Atoi(string(record.Value))
		exitOnError(err)
		zone := string(record.Key)
		switch {
		case seen[ride]:
			g.repeated++
		case ride < newest[zone]:
			g.outOfOrder++
		}
		seen[ride], newest[zone] = true, max(newest[zone], ride)
		if g.received = len(seen); g.received == *rideCount {
			stop() // The iterator commits the processed records and stops.
		}
	}
	exitOnError(consumer.Close())
}
