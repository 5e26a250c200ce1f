package kafkaclients

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	mixedSeeds = flag.Int("mixed.seeds", 1, "number of runs of TestMixedGroup")
	mixedFirst = flag.Uint64("mixed.first", 1, "seed of the first run of TestMixedGroup")
	mixedFor   = flag.Duration("mixed.for", 4*time.Second, "how long brokers die and members change in a run of TestMixedGroup")
)

const mixedPartitions = 8

// All kinds of members share a group, while brokers die and members come and go. Each broker has a listener, as in a
// process of its own. Each record is read, and no partition has two owners at a time.
//
// A longer run:
//
//	go test . -run MixedGroup -mixed.seeds=20 -mixed.for=20s -timeout 20m
func TestMixedGroup(t *testing.T) {
	for seed := *mixedFirst; seed < *mixedFirst+uint64(*mixedSeeds); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { mixedGroup(t, seed) })
	}
}

func mixedGroup(t *testing.T, seed uint64) {
	brokers := startHouses(t, 3)
	require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: mixedPartitions, KeyHash: samsa.Murmur2}))
	book := newOwners()
	ctx, stop := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	change, settle := context.WithTimeout(ctx, *mixedFor)
	defer settle()
	for i, kind := range mixedKinds {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		reading.Go(func() {
			for life := 0; ctx.Err() == nil; life++ {
				stay, leave := context.WithCancel(ctx)
				if change.Err() == nil {
					stay, leave = context.WithTimeout(ctx, time.Duration(300+random.IntN(3000))*time.Millisecond)
				}
				kind.consume(stay, t, brokers, fmt.Sprint(kind.name, " ", life), book)
				leave()
			}
		})
	}

	sent := make(chan int)
	go func() { sent <- sendUntil(change, t, brokers) }()
	random, kills := rand.New(rand.NewPCG(seed, 100)), 0
	for change.Err() == nil {
		id := samsa.BrokerID(1 + random.IntN(3))
		require.NoError(t, brokers.Kill(id))
		down, up := context.WithTimeout(ctx, time.Duration(random.IntN(1500))*time.Millisecond)
		<-down.Done()
		up()
		brokers.restart(t, id)
		kills++
		wait, cancel := context.WithTimeout(ctx, patience)
		require.NoError(t, brokers.WaitISR(wait, "a", 3))
		cancel()
	}
	all := <-sent
	book.await(t, all, brokers.Client().Group("g"))
	stop()
	reading.Wait()
	t.Logf("%d records, %d of them again, in %d holdings of partitions; %d kills; longest pause of a partition %v", all, book.again, book.holdings, kills, book.pause)
	require.Empty(t, book.problems)
}

// sendUntil sends numbered records until ctx ends, half of them as a client of Kafka. It returns their number.
func sendUntil(ctx context.Context, t *testing.T, brokers *houses) (n int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.DefaultProduceTopic("a"))
	if err != nil {
		t.Error(err)
		return 0
	}
	defer cl.Close()
	own, err := brokers.Client().NewProducer(samsa.ProducerConfig{})
	if err != nil {
		t.Error(err)
		return 0
	}
	defer own.Close()
	for pace := time.NewTicker(5 * time.Millisecond); ctx.Err() == nil; <-pace.C {
		for range 10 {
			number := []byte(strconv.Itoa(n))
			cl.Produce(t.Context(), &kgo.Record{Key: number, Value: number}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error("franz-go:", err)
				}
			})
			number = []byte(strconv.Itoa(n + 1))
			own.SendAsync(t.Context(), samsa.Record{Topic: "a", Key: number, Value: number}, func(_ samsa.Record, err error) {
				if err != nil {
					t.Error("samsa:", err)
				}
			})
			n += 2
		}
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Error(err)
	}
	return n
}

// Houses are brokers with a listener each.
type houses struct {
	*samsatest.Cluster
	peers map[samsa.BrokerID]string
}

func startHouses(t *testing.T, n int) *houses {
	h := &houses{Cluster: samsatest.Start(t, n), peers: make(map[samsa.BrokerID]string)}
	ports := make(map[samsa.BrokerID]net.Listener)
	for _, id := range h.Brokers() {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		ports[id], h.peers[id] = port, port.Addr().String()
	}
	for id, port := range ports {
		h.serve(t, id, port)
	}
	return h
}

// serve starts the listener of a broker. It ends with the broker.
func (h *houses) serve(t *testing.T, id samsa.BrokerID, port net.Listener) {
	l, err := kafka.Listen(kafka.Config{Client: h.Broker(id).Client(), Listener: port, Peers: h.peers})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
}

// restart starts a broker again, with its old port. A client's connection may have that port for a while.
func (h *houses) restart(t *testing.T, id samsa.BrokerID) {
	require.NoError(t, h.Restart(t.Context(), id))
	var port net.Listener
	require.Eventually(t, func() (free bool) {
		var err error
		port, err = net.Listen("tcp", h.peers[id])
		return err == nil
	}, patience, 10*time.Millisecond)
	h.serve(t, id, port)
}

func (h *houses) addrs() (all []string) {
	for _, at := range h.peers {
		all = append(all, at)
	}
	return all
}
