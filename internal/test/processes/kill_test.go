package processes

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

var killCount = flag.Int("kills", 0, "how many times a broker is killed; 0: 20 with SAMSA_TESTS=full, and otherwise none")

// Brokers are killed with SIGKILL or suspended for seconds with SIGSTOP while producers and a
// consumer group are running. No acknowledged record may be lost, and the group must receive all of
// them in order. To see the pauses:
//
//	go test ./internal/test/processes -run Killed -kills=20 -v
func TestKilledBrokersLoseNoRecords(t *testing.T) {
	if *killCount == 0 && sample.Of(2) == 2 {
		*killCount = 20
	}
	if *killCount == 0 {
		t.Skip("it builds a program, and runs it for half a minute: set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := newCluster(t, func(string) {})
	program := c.buildBinary("cluster")
	c.startAll(ctx, program)
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 6, Replicas: 3}))

	w := &workload{cluster: c, stop: make(chan struct{}), senderCount: maxSenders}
	w.startClients(ctx)
	seed, _ := sample.SeedRange(t, 1, 1)
	rng := rand.New(rand.NewPCG(seed, 0))
	var ackGaps []time.Duration
	for n := range *killCount {
		id := 1 + rng.IntN(3)
		before := c.brokerEpoch(id)
		w.maxAckGap.Store(0)
		if n%20 == 19 { // The broker resumes and must discover that others have taken over.
			pause := time.Second + rand.N(14*time.Second)
			require.NoError(t, c.running[id].Process.Signal(syscall.SIGSTOP))
			<-time.After(pause)
			require.NoError(t, c.running[id].Process.Signal(syscall.SIGCONT))
			w.awaitProgress()
			c.awaitRejoin(id, before-1)
			continue
		}
		require.NoError(t, c.running[id].Process.Kill())
		_ = c.running[id].Wait()
		w.awaitProgress()
		ackGaps = append(ackGaps, time.Duration(w.maxAckGap.Load()))
		c.startBroker(id, program)
		c.awaitRejoin(id, before)
	}
	w.stopAndVerify(cancel)
	slices.Sort(ackGaps)
	t.Logf("%d kills, %d records acknowledged, 0 lost or stored twice, %d delivered again; time without an acknowledgement: p50 %v, p99 %v, longest %v",
		len(ackGaps), w.acked.Load(), w.redelivered, ackGaps[len(ackGaps)/2], ackGaps[len(ackGaps)*99/100], ackGaps[len(ackGaps)-1])
}
