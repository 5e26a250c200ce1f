// Rides runs a ride-hailing company on Samsa and kills a broker while it works.
//
// Passengers request rides. Each request is a record of the topic ride_requested.
// Its key is the zone of the pickup, so the rides of one zone stay in order.
// Four services read the topic, each as a consumer group of its own:
//
//   - matching finds a driver and writes the answer to the topic ride_matched
//   - payment adds up the money
//   - analytics finds the busiest hour
//   - notification informs the passengers; it starts late
//
// The table at the end compares the requests with the rides that each group received.
// With -json, the story goes to standard error and one JSON object to standard output.
// The exit code is 1 if a ride was lost or came out of order, or if anything failed.
//
//	go run ./examples/rides
//	go run ./examples/rides -trips trips.csv -repeat 20 -dir data -json
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

const (
	requested = "ride_requested"
	matched   = "ride_matched"
)

func main() {
	file := flag.String("trips", "", "send the trips of a CSV `file` (default: invented trips)")
	repeat := flag.Int("repeat", 1, "send all trips `n` times")
	dir := flag.String("dir", "", "keep the brokers' data in a new `directory` (default: in memory)")
	asJSON := flag.Bool("json", false, "print one JSON object, and the story on standard error")
	flag.Parse()
	if flag.NArg() > 0 || *repeat < 1 {
		check(errors.New("usage: rides [-trips FILE] [-repeat N] [-dir DIR] [-json], where N is at least 1"))
	}
	if entries, _ := os.ReadDir(*dir); len(entries) > 0 {
		check(fmt.Errorf("directory %s is not empty; delete it or choose another -dir", *dir))
	}
	trips := inventTrips(50_000)
	if *file != "" {
		var err error
		trips, err = readTrips(*file)
		check(err)
	}
	if *asJSON {
		story = os.Stderr
	}
	result := play(trips, *repeat*len(trips), *dir)
	if *asJSON {
		out := json.NewEncoder(os.Stdout)
		out.SetIndent("", "  ")
		check(out.Encode(result))
	}
	if len(result.Problems) > 0 {
		check(errors.New(strings.Join(result.Problems, "\n")))
	}
}

// play is the story. It sends total rides and ends the program if it cannot go on.
func play(trips []Ride, total int, dir string) summary {
	result := summary{Sent: total, Brokers: 3, Partitions: 6}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()

	// Three brokers start. They run in this process, so that samsatest can kill one.
	cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: result.Brokers, Dir: dir})
	check(err)
	for _, topic := range []string{requested, matched} {
		check(cluster.Client().EnsureTopic(ctx, samsa.TopicConfig{
			Name: topic, Partitions: result.Partitions, Replicas: 3,
			Retention: -1, RetentionBytes: -1, // Keep every ride for services that start late.
		}))
	}
	say("3 brokers are up; %s has 6 partitions with 3 replicas each", requested)

	// Three services start. They share nothing except the topic.
	working, stop := context.WithCancel(ctx)
	defer stop()
	var services []*service
	var running sync.WaitGroup
	start := func(name string, job job) {
		client, err := cluster.Dial(ctx)
		check(err)
		s := newService(name, job)
		services = append(services, s)
		running.Go(func() { check(s.run(working, client)) })
		check(cluster.WaitAssigned(ctx, name, 1))
	}
	answers, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	check(err)
	start("matching", &matching{producer: answers})
	start("payment", &payment{})
	start("analytics", &analytics{})
	say("matching, payment and analytics work; notification is down")

	// Passengers request the first third of the rides. Then the leader of partition 0
	// dies without a word, while requests are on their way.
	passengers := newPassengers(cluster.Client(), trips)
	passengers.request(ctx, 0, total/6)
	passengers.wait(ctx) // The failover is timed from an earlier acknowledgement.
	passengers.request(ctx, total/6, total/3)
	watched := cluster.Client().Topic(requested).Partition(0)
	before, err := watched.Info(ctx)
	check(err)
	leader := before.Leader
	passengers.leaderDies(before.Epoch)
	say("broker %d, the leader of partition 0, dies; %d requests have no answer yet", leader, total/3-passengers.answered())
	check(cluster.Kill(leader))

	// The requests go on. Producers and consumers find the new leader by themselves.
	passengers.request(ctx, total/3, total*2/3)
	say("notification starts; %d rides wait for it in the log", passengers.answered())
	start("notification", &notification{})
	check(cluster.Restart(ctx, leader))
	say("broker %d is back and copies what it missed", leader)
	passengers.request(ctx, total*2/3, total)
	slowest := passengers.wait(ctx)
	say("all %d requests are acknowledged; the slowest answer took %v", passengers.answered(), slowest.Round(time.Millisecond))

	// In the end, every group has committed every ride, and every replica is complete.
	for _, s := range services {
		check(cluster.WaitLagZero(ctx, s.name))
	}
	check(cluster.WaitISR(ctx, requested, 3))
	say("every group has read everything; all replicas are in sync again")
	stop()
	running.Wait()
	after, err := watched.Info(ctx)
	check(err)
	result.KilledBroker, result.EpochBefore, result.EpochAfter = leader, before.Epoch, after.Epoch
	passengers.summarize(&result)
	check(result.addGroups(ctx, cluster.Client(), services, passengers.failures))
	check(cluster.Close())
	result.problem(report(services, total))
	result.TotalSeconds = time.Since(began).Seconds()
	return result
}

var (
	began = time.Now()
	story = os.Stdout // receives the text for people
)

// say prints an event with its time.
func say(format string, args ...any) {
	fmt.Fprintf(story, "%5.1f s  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
}

// check ends the program if err is not nil.
func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "rides:", err)
		os.Exit(1)
	}
}
