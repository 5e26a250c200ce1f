package produce

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// A sharedLinkCluster has a topic with KeyHistory behind a link on which the batches queue.
type sharedLinkCluster struct {
	deepWindow     bool
	bytesPerSecond int
	roundTrip      time.Duration

	mu                    sync.Mutex // guards the fields below
	linkFreeAt            time.Time
	outageFrom, outageTo  time.Time // the responses of this period are refusals
	inFlight, maxInFlight int
	maxTook               time.Duration
}

func (c *sharedLinkCluster) Topic(context.Context, string) (Topic, error) {
	return Topic{ID: partition.UUID{1}, Partitions: 1, KeyHistory: true, DeepWindow: c.deepWindow}, nil
}

func (c *sharedLinkCluster) Produce(_ context.Context, _ partition.ProduceRequest, b log.Batch) (resp partition.ProduceResponse, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := max(time.Until(c.linkFreeAt), 0) + time.Duration(len(b))*time.Second/time.Duration(c.bytesPerSecond)
	c.linkFreeAt = time.Now().Add(wait)
	c.maxTook = max(c.maxTook, wait+c.roundTrip)
	c.inFlight++
	c.maxInFlight = max(c.maxInFlight, c.inFlight)
	c.mu.Unlock()
	time.Sleep(wait + c.roundTrip)
	c.mu.Lock()
	c.inFlight--
	if now := time.Now(); now.After(c.outageFrom) && now.Before(c.outageTo) {
		resp.Code = partition.NotLeader
	}
	return resp, nil
}

// importEvents sends the given megabytes, and returns how long that took.
func (c *sharedLinkCluster) importEvents(t *testing.T, cfg Config, megabytes int) time.Duration {
	p, err := New(cfg, asCluster(c))
	require.NoError(t, err)
	began := time.Now()
	sendAndFlush(t, p, newEvents(250*megabytes, 4000))
	require.NoError(t, p.Close(t.Context()))
	return time.Since(began)
}

func TestDeepWindowHasTheBytesOfAnOrdinaryOne(t *testing.T) {
	sample.Heavy(t)
	for _, tc := range []struct {
		deepWindow       bool
		batchBytes, want int
	}{
		{deepWindow: false, want: window.Limit},
		{deepWindow: true, want: window.DeepLimit},
		{deepWindow: true, batchBytes: 16 << 10, want: window.DeepLimit},
		{deepWindow: true, batchBytes: 128 << 10, want: 20},
		{deepWindow: true, batchBytes: 1 << 20, want: window.Limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &sharedLinkCluster{deepWindow: tc.deepWindow, bytesPerSecond: 1e10, roundTrip: 20 * time.Millisecond}
			c.importEvents(t, Config{BatchBytes: tc.batchBytes}, 20)
			require.Equal(t, tc.want, c.maxInFlight, "%+v", tc)
		})
	}
}

func TestDeepWindowDoesNotFloodANarrowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &sharedLinkCluster{deepWindow: true, bytesPerSecond: 500_000, roundTrip: 20 * time.Millisecond}
		require.Less(t, c.importEvents(t, Config{}, 5), 11*time.Second)
		require.Less(t, c.maxTook, 1500*time.Millisecond, "a full window would take over 5 s")
	})
}

func TestDeepWindowIsRetriedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &sharedLinkCluster{deepWindow: true, bytesPerSecond: 1e10, roundTrip: 100 * time.Millisecond}
		undisturbed := c.importEvents(t, Config{}, 20)
		c.outageFrom = time.Now().Add(750 * time.Millisecond)
		c.outageTo = c.outageFrom.Add(time.Second)
		require.Less(t, c.importEvents(t, Config{}, 20), undisturbed+2*time.Second, "one by one, the retries would take 8 s")
	})
}
