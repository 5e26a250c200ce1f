package node

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// slowLink simulates a link that carries all responses to one broker, one at a time. A response
// occupies the link even if its caller has given up. The zero value is infinitely fast.
type slowLink struct {
	mu             sync.Mutex
	bytesPerSecond int
	busyUntil      time.Time
	proxyUntil     time.Time // until then, calls to a dead broker break instead of being refused
}

func (l *slowLink) proxied() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.proxyUntil)
}

func (l *slowLink) setBandwidth(perSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesPerSecond = perSecond
}

func (l *slowLink) transmit(ctx context.Context, f transport.Frame) error {
	size := len(f.Head)
	for _, d := range f.Data {
		size += len(d)
	}
	l.mu.Lock()
	if l.bytesPerSecond == 0 {
		l.mu.Unlock()
		return nil
	}
	l.busyUntil = laterOf(time.Now(), l.busyUntil).Add(time.Duration(size) * time.Second / time.Duration(l.bytesPerSecond))
	timer := time.NewTimer(time.Until(l.busyUntil))
	l.mu.Unlock()
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func laterOf(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// A brief outage must not leave a replica out of the ISR forever.
func TestFollowerCatchesUpOnSlowLink(t *testing.T) {
	for _, mbit := range []int{1, 8, 45} {
		t.Run(fmt.Sprintf("%d Mbit/s", mbit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const partitions, batches = 8, 5
				c := newCluster(t, 2)
				id := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: partitions, Replicas: 2, MinISR: 1, Retention: -1})
				c.kill(2)
				total := 0
				for p := range partition.PartitionID(partitions) {
					id := partition.ID{Topic: id.Topic, Partition: p}
					c.waitISR(id, 1)
					for range batches {
						b := newBatch(8, 64<<10)
						total += len(b)
						require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), b).Code)
					}
				}
				perSecond := mbit * 1_000_000 / 8
				c.brokers[2].downlink.setBandwidth(perSecond)
				c.start(2)
				began := time.Now()
				for p := range partition.PartitionID(partitions) {
					for joined := false; !joined; time.Sleep(time.Second) {
						st, _ := c.node(1).State(partition.ID{Topic: id.Topic, Partition: p})
						joined = len(st.ISR) == 2
						require.Less(t, time.Since(began), time.Hour, "it does not catch up")
					}
				}
				least := time.Duration(total) * time.Second / time.Duration(perSecond)
				require.Less(t, time.Since(began), 3*least/2+20*time.Second)
			})
		})
	}
}
