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

	"github.com/samsalog/samsa/internal/test/sample"
)

var mixedDuration = flag.Duration("mixed.for", 4*time.Second, "how long each run of the mixed group test kills brokers and replaces members")

const mixedPartitions = 8

// TestMixedGroupOfClientLibrariesAssignsEachPartitionToOneMember runs different clients and
// rebalance protocols in one group, while brokers are killed and members join and leave. Each
// broker has its own listener, as it would in a separate process. Every record must be read, and no
// partition may have two owners at once.
//
// For a longer run, use this command in this directory:
//
//	SAMSA_SEEDS=20 go test . -run MixedGroup -mixed.for=20s -timeout 20m
func TestMixedGroupOfClientLibrariesAssignsEachPartitionToOneMember(t *testing.T) {
	sample.Seeds(t, 1, 1, runMixedGroup)
}

func runMixedGroup(t *testing.T, seed uint64) {
	brokers := startListenerCluster(t, 3)
	require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: mixedPartitions, KeyHash: samsa.Murmur2}))
	tracker := newPartitionOwnerTracker()
	ctx, stop := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	churn, stopChurn := context.WithTimeout(ctx, *mixedDuration)
	defer stopChurn()
	for i, kind := range memberKinds {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		reading.Go(func() {
			for incarnation := 0; ctx.Err() == nil; incarnation++ {
				memberCtx, leave := context.WithCancel(ctx)
				if churn.Err() == nil {
					memberCtx, leave = context.WithTimeout(ctx, time.Duration(300+random.IntN(3000))*time.Millisecond)
				}
				kind.consume(memberCtx, t, brokers, fmt.Sprint(kind.name, " ", incarnation), tracker)
				leave()
			}
		})
	}

	sent := make(chan int)
	go func() { sent <- produceUntilDone(churn, t, brokers) }()
	random, kills := rand.New(rand.NewPCG(seed, 100)), 0
	for churn.Err() == nil {
		id := samsa.BrokerID(1 + random.IntN(3))
		require.NoError(t, brokers.Kill(id))
		down, up := context.WithTimeout(ctx, time.Duration(random.IntN(1500))*time.Millisecond)
		<-down.Done()
		up()
		brokers.restartBroker(t, id)
		kills++
		wait, cancel := context.WithTimeout(ctx, waitTimeout)
		require.NoError(t, brokers.WaitISR(wait, "a", 3))
		cancel()
	}
	total := <-sent
	tracker.awaitRecords(t, total, brokers.Client().Group("g"))
	stop()
	reading.Wait()
	t.Logf("%d records, %d redelivered, %d ownership periods, %d kills, longest pause of a partition %v", total, tracker.duplicates, tracker.ownershipCount, kills, tracker.longestReadGap)
	require.Empty(t, tracker.violations)
}

// produceUntilDone produces numbered records until ctx ends, alternating between franz-go and
// Samsa's own producer. It returns the number of records.
func produceUntilDone(ctx context.Context, t *testing.T, brokers *listenerCluster) (n int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.DefaultProduceTopic("a"))
	if err != nil {
		t.Error(err)
		return 0
	}
	defer cl.Close()
	native, err := brokers.Client().NewProducer(samsa.ProducerConfig{})
	if err != nil {
		t.Error(err)
		return 0
	}
	defer native.Close()
	for pace := time.NewTicker(5 * time.Millisecond); ctx.Err() == nil; <-pace.C {
		for range 10 {
			number := []byte(strconv.Itoa(n))
			cl.Produce(t.Context(), &kgo.Record{Key: number, Value: number}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error("franz-go:", err)
				}
			})
			number = []byte(strconv.Itoa(n + 1))
			native.SendAsync(t.Context(), samsa.Record{Topic: "a", Key: number, Value: number}, func(_ samsa.Record, err error) {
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

// listenerCluster is a test cluster in which every broker has its own Kafka listener.
type listenerCluster struct {
	*samsatest.Cluster
	peers map[samsa.BrokerID]string
}

func startListenerCluster(t *testing.T, n int) *listenerCluster {
	lc := &listenerCluster{Cluster: samsatest.Start(t, n), peers: make(map[samsa.BrokerID]string)}
	ports := make(map[samsa.BrokerID]net.Listener)
	for _, id := range lc.Brokers() {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		ports[id], lc.peers[id] = port, port.Addr().String()
	}
	for id, port := range ports {
		lc.startListener(t, id, port)
	}
	return lc
}

// startListener starts a broker's Kafka listener, which stops when the broker does.
func (lc *listenerCluster) startListener(t *testing.T, id samsa.BrokerID, port net.Listener) {
	l, err := kafka.Listen(kafka.Config{Client: lc.Broker(id).Client(), Listener: port, Peers: lc.peers})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
}

// restartBroker restarts a broker and its listener on the same port. It retries the bind, because a
// client connection may be using that port temporarily.
func (lc *listenerCluster) restartBroker(t *testing.T, id samsa.BrokerID) {
	require.NoError(t, lc.Restart(t.Context(), id))
	var port net.Listener
	require.Eventually(t, func() (free bool) {
		var err error
		port, err = net.Listen("tcp", lc.peers[id])
		return err == nil
	}, waitTimeout, 10*time.Millisecond)
	lc.startListener(t, id, port)
}

func (lc *listenerCluster) addrs() (all []string) {
	for _, at := range lc.peers {
		all = append(all, at)
	}
	return all
}
