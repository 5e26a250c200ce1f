package requests

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

// A seed selects the setup and the faults. The order of goroutines varies.
func TestRandomFaultsLoseAndDuplicateNothing(t *testing.T) {
	sample.Seeds(t, 1, 4, func(t *testing.T, seed uint64) {
		cfg := setup{embedded: seed%2 == 0, onDisk: true}
		cfg.producer.DeliveryTimeout = []time.Duration{2 * time.Second, time.Minute}[seed/2%2]
		cfg.run(t, func(t *testing.T, s *senderSite) {
			s.loseRandomFrames(rand.New(rand.NewPCG(seed, 0)))
			var stopped atomic.Bool
			var senders sync.WaitGroup
			for sender := range 32 {
				rng := rand.New(rand.NewPCG(seed, uint64(2+sender)))
				senders.Go(func() {
					for !stopped.Load() {
						timeout := []time.Duration{time.Millisecond, 300 * time.Millisecond, time.Minute}[rng.IntN(3)]
						s.send(s.within(timeout), sender, targets[rng.IntN(len(targets))], rng.IntN(200))
						time.Sleep(time.Until(time.Now().Truncate(100 * time.Millisecond).Add(100 * time.Millisecond)))
					}
				})
			}
			rng := rand.New(rand.NewPCG(seed, 1))
			for range 8 {
				s.network.Delay("3", "2", 20*time.Millisecond) // leaves parts pending
				time.Sleep(time.Duration(1+rng.IntN(5))*100*time.Millisecond + time.Duration(rng.IntN(8))*fsync)
				s.injectRandomFault(rng)
			}
			s.fail(nil)
			stopped.Store(true)
			senders.Wait()
			time.Sleep(10 * time.Second)
			require.Positive(t, s.count(awaitProduce))
			s.requireWaves(2, 0)
		})
	})
}

// loseRandomFrames disturbs one in eight shared requests, before or after the leader has handled it.
func (s *senderSite) loseRandomFrames(rng *rand.Rand) {
	var mu sync.Mutex
	s.intercept(func(ctx context.Context, f transport.Frame, forward func() (transport.Frame, error)) (transport.Frame, error) {
		mu.Lock()
		fault := rng.IntN(40)
		mu.Unlock()
		switch {
		case f.Kind == produce || fault > 4:
			return forward()
		case fault == 4:
			return transport.Frame{}, transport.ErrRefused
		case fault >= 2:
			_, _ = forward()
		}
		if fault%2 == 0 {
			return hang(ctx)
		}
		return transport.Frame{}, transport.ErrBroken
	})
}

func (s *senderSite) injectRandomFault(rng *rand.Rand) {
	duration := time.Duration(rng.IntN(3000)) * time.Millisecond
	addrs := []transport.Addr{"", "1", "2", "3"}
	rng.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	switch rng.IntN(3) {
	case 0:
		s.restart(2+rng.IntN(2), duration)
	case 1:
		s.network.Cut(addrs[0], addrs[1])
		time.Sleep(duration)
	case 2:
		for _, to := range targets { // fails if the broker is not in the ISR
			_ = s.admin.TransferLeader(s.within(time.Second), to.topic, to.partition, samsa.BrokerID(1+rng.IntN(3)))
		}
	}
	s.network.Heal()
}

// sendToEach sends a record to each of n partitions of fast at the same time.
func sendToEach(ctx context.Context, producer *samsa.Producer, n int) []error {
	errs := make([]error, n)
	var senders sync.WaitGroup
	for p := range n {
		rec := samsa.Record{Topic: fast, Partition: samsa.PartitionID(p), Key: fmt.Append(nil, p)} // Explore tells sends apart by key
		senders.Go(func() { _, errs[p] = producer.Send(ctx, rec) })
	}
	senders.Wait()
	return errs
}

func TestFailNextSendAppliesToConcurrentSenders(t *testing.T) {
	const n = 32
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: fast, Partitions: n}}})
		c.Delay(0, 1, time.Millisecond) // so that all sends wait at once
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for range n - 1 {
			c.FailNextSend(t, fast, samsatest.ResponseLost)
		}
		var failed int
		for _, err := range sendToEach(t.Context(), producer, n) {
			if err != nil {
				require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
				failed++
			}
		}
		require.Equal(t, n-1, failed)
	})
}

func TestExploreFailsEachConcurrentSend(t *testing.T) {
	const n = 12
	var failed [n]atomic.Bool
	exploration := samsatest.Exploration{Cluster: samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: fast, Partitions: n}}}}
	exploration.Run(t, func(t *testing.T, c *samsatest.Cluster) {
		c.Delay(0, 1, time.Millisecond)
		c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
			producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			return samsatest.ServiceFunc(func(ctx context.Context) error {
				for p, err := range sendToEach(ctx, producer, n) {
					if errors.Is(err, samsa.ErrOutcomeUnknown) && !samsatest.Crashed(client) {
						failed[p].Store(true)
					}
				}
				<-ctx.Done()
				return nil
			}), err
		})
		time.Sleep(time.Minute)
	})
	for p := range failed {
		require.True(t, failed[p].Load(), "no run has failed the send to partition %d", p)
	}
}
