package produce

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A slowLinkCluster receives batches over a link with limited bandwidth. An abandoned attempt
// wastes the time that it has used.
type slowLinkCluster struct {
	bytesPerSecond int
	roundTrip      time.Duration
	keyHistory     bool

	mu         sync.Mutex // guards the fields below
	records    int
	batchSizes []int // sizes of all attempted batches
}

func (c *slowLinkCluster) Topic(context.Context, string) (Topic, error) {
	return Topic{ID: partition.UUID{1}, Partitions: 1, KeyHistory: c.keyHistory}, nil
}

func (c *slowLinkCluster) Produce(ctx context.Context, _ partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	c.mu.Lock()
	c.batchSizes = append(c.batchSizes, len(b))
	c.mu.Unlock()
	select {
	case <-time.After(c.roundTrip + time.Duration(len(b))*time.Second/time.Duration(c.bytesPerSecond)):
	case <-ctx.Done():
		return partition.ProduceResponse{}, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	first := log.Offset(c.records)
	c.records += b.Count()
	return partition.ProduceResponse{First: first}, nil
}

// The link carries 120 records within one attempt timeout. The application keeps 300 pending, so one of
// the first two batches is too large, wherever the scheduler splits them. The producer finds a batch
// size that arrives in time, and warns once.
func TestBatchSizeAdaptsToSlowLink(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 40_000}
		var logOutput bytes.Buffer
		p, err := New(Config{AttemptTimeout: 3 * time.Second, Logger: slog.New(slog.NewTextHandler(&logOutput, nil))}, asCluster(c))
		require.NoError(t, err)
		slots := make(chan struct{}, 300)
		var failures atomic.Int64
		for range 100_000 {
			slots <- struct{}{}
			p.Send(t.Context(), &Record{Topic: "t", Value: make([]byte, 1000)}, ReceiverFunc(func(_ RecordMetadata, err error) {
				if err != nil {
					failures.Add(1)
				}
				<-slots
			}))
		}
		require.NoError(t, p.Close(t.Context()))
		require.Zero(t, failures.Load())
		require.Equal(t, 1, strings.Count(logOutput.String(), "WARN"), logOutput.String())
		require.Contains(t, logOutput.String(), "topic=t partition=0")
		sent := 0
		for _, size := range c.batchSizes {
			sent += size
		}
		require.Less(t, sent, 105_000_000, "few records are resent")
	})
}

// A record that needs longer than AttemptTimeout is delivered by a retry with a longer timeout.
func TestRetryGetsLongerTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 20_000}
		p, err := New(Config{DeliveryTimeout: 2 * time.Minute, AttemptTimeout: 10 * time.Second}, asCluster(c))
		require.NoError(t, err)
		begin := time.Now()
		_, err = p.SendSync(t.Context(), &Record{Topic: "t", Value: make([]byte, 700_000)})
		require.NoError(t, err)
		require.Len(t, c.batchSizes, 3, "after 10 s and 20 s more")
		require.Less(t, time.Since(begin), 70*time.Second)
		require.NoError(t, p.Close(t.Context()))
	})
}

// The application sends as fast as the producer allows for twenty minutes. On a slow link the
// producer must buffer fewer records instead of losing them.
func TestRecordsArriveOverSlowLinks(t *testing.T) {
	for _, link := range []struct {
		name           string
		bytesPerSecond int
		lost           float64 // maximum fraction of the records
	}{
		{"256 kbit/s", 32_000, 0.1}, // records are lost until the producer has adapted
		{"1 Mbit/s", 125_000, 0},
		{"10 Mbit/s", 1_250_000, 0},
	} {
		if sample.Of(2) < 2 && link.bytesPerSecond > 1_000_000 {
			continue // this link carries 1.5 GB, so only a full run includes it
		}
		t.Run(link.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &slowLinkCluster{bytesPerSecond: link.bytesPerSecond}
				p, err := New(Config{}, asCluster(c))
				require.NoError(t, err)
				var sent, lost atomic.Int64
				rec := &Record{Topic: "t", Value: make([]byte, 10_000)}
				begin := time.Now()
				for time.Since(begin) < 20*time.Minute {
					sent.Add(1)
					p.Send(t.Context(), rec, ReceiverFunc(func(_ RecordMetadata, err error) {
						if err != nil {
							lost.Add(1)
						}
					}))
				}
				require.NoError(t, p.Close(t.Context()))
				require.LessOrEqual(t, float64(lost.Load()), link.lost*float64(sent.Load()), "of %d", sent.Load())
				carried := float64(link.bytesPerSecond) * time.Since(begin).Seconds()
				require.Greater(t, float64(c.records*len(rec.Value)), 0.9*carried, "the link is used")
			})
		})
	}
}

// Each of 200 records, 2 MB in total, sends another record from its callback while the buffer is
// full and other sends are waiting.
func TestCallbacksCanSendWhileBufferIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 1_000_000}
		p, err := New(Config{}, asCluster(c))
		require.NoError(t, err)
		rec := Record{Topic: "t", Value: make([]byte, 10_000)}
		var completed atomic.Int64
		last := ReceiverFunc(func(_ RecordMetadata, err error) {
			assert.NoError(t, err)
			completed.Add(1)
		})
		for range 200 {
			first, second := rec, rec
			p.Send(t.Context(), &first, ReceiverFunc(func(_ RecordMetadata, err error) {
				assert.NoError(t, err)
				p.Send(t.Context(), &second, last)
			}))
		}
		for begin := time.Now(); completed.Load() < 200; time.Sleep(time.Second) {
			require.Less(t, time.Since(begin), time.Minute)
		}
		require.NoError(t, p.Close(t.Context()))
		require.Equal(t, 400, c.records)
	})
}

// A waitingCluster answers like a broker in the same process whose wait for replicas is canceled.
type waitingCluster struct{ slowLinkCluster }

func (*waitingCluster) Produce(ctx context.Context, _ partition.ProduceRequest, _ log.Batch) (partition.ProduceResponse, error) {
	<-ctx.Done()
	return partition.ProduceResponse{Code: partition.TimedOut}, nil
}

func TestCanceledSendDoesNotCountAsSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logOutput bytes.Buffer
		p, err := New(Config{Logger: slog.New(slog.NewTextHandler(&logOutput, nil))}, asCluster(&waitingCluster{}))
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = p.SendSync(ctx, &Record{Topic: "t"})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, p.Close(t.Context()))
		require.Empty(t, logOutput.String())
	})
}
