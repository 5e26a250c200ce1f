package handle_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// produceWaiting sends n records of 500 incompressible bytes, for which a waitingHandler waits until their due times.
func (f *fixture) produceWaiting(n int, due func(i int) time.Time) {
	random, recs := rand.NewChaCha8([32]byte{}), make([]samsa.Record, n)
	for i := range recs {
		recs[i] = keyed(fmt.Sprint(i), string(make([]byte, 500)))
		recs[i].Headers = []samsa.Header{{Key: "due", Value: fmt.Append(nil, due(i).Unix())}}
		_, _ = random.Read(recs[i].Value)
	}
	f.produce(recs...)
}

func waitingHandler(finished *atomic.Int64) handle.Func {
	return func(_ context.Context, rec samsa.Record) error {
		for _, h := range rec.Headers {
			if due, _ := strconv.ParseInt(string(h.Value), 10, 64); time.Now().Unix() < due {
				return handle.Later(time.Until(time.Unix(due, 0)), nil)
			}
		}
		finished.Add(1)
		return nil
	}
}

func timeUntil(finished *atomic.Int64, n int64) time.Duration {
	began := time.Now()
	for finished.Load() < n && time.Since(began) < time.Hour {
		time.Sleep(20 * time.Millisecond)
	}
	return time.Since(began)
}

func TestWaitLogLoadsOverdueRetriesAsFastInAnyOrder(t *testing.T) {
	sample.Heavy(t)
	const n = 2000
	drain := func(step int) (took time.Duration) {
		withFixture(t, func(f *fixture) {
			var finished atomic.Int64
			f.produceWaiting(n, func(i int) time.Time { return time.Now().Add(time.Hour + time.Duration(i*step%n)*time.Second) })
			stop := f.startHandlers(mailGroupConfig("orders"), waitingHandler(&finished))
			time.Sleep(5 * time.Minute)
			require.NoError(f, stop())
			time.Sleep(2 * time.Hour)
			f.cluster.BandwidthAll(1e7)
			f.startHandlers(mailGroupConfig("orders"), waitingHandler(&finished))
			took = timeUntil(&finished, n)
			require.EqualValues(f, n, finished.Load())
		})
		return took
	}
	require.Less(t, drain(617), 3*drain(1)/2)
}

// longestWait sends a record every 100 ms for some time, and returns the longest time until one was finished.
func (f *fixture) longestWait(finished *atomic.Int64, d time.Duration) (longest time.Duration) {
	p, err := f.cluster.Broker(1).Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	defer p.Close()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		want := finished.Load() + 4
		_, err := p.SendAll(f.Context(), []samsa.Record{keyed("a", ""), keyed("b", ""), keyed("c", ""), keyed("d", "")})
		require.NoError(f, err)
		longest = max(longest, timeUntil(finished, want))
	}
	return longest
}

// startWithWaitingRecords starts a member on the broker's own client, which faults of the network do not affect,
// and lets n records wait for a time.
func (f *fixture) startWithWaitingRecords(finished *atomic.Int64, n int, wait time.Duration) (stop func() error) {
	f.produceWaiting(n, func(int) time.Time { return time.Now().Add(wait) })
	f.client = f.cluster.Broker(1).Client()
	stop = f.startHandlers(mailGroupConfig("orders"), waitingHandler(finished))
	f.client = f.cluster.Client()
	time.Sleep(2 * time.Minute)
	return stop
}

func TestWaitLogIsReadBeforeItsPartitionMoves(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		const n = 3000
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
		var finished atomic.Int64
		stopOld := f.startWithWaitingRecords(&finished, n, time.Hour)
		f.cluster.BandwidthAll(2e6) // each partition's log takes 3 s
		f.startHandlers(mailGroupConfig("orders"), waitingHandler(&finished))
		require.Less(f, f.longestWait(&finished, 12*time.Second), 1500*time.Millisecond)
		require.NoError(f, f.cluster.WaitAssigned(f.Context(), "mail", 2))

		time.Sleep(40 * time.Minute) // longer than a mirror is valid without an update
		require.NoError(f, stopOld())
		require.Less(f, f.longestWait(&finished, time.Second), 1500*time.Millisecond)

		f.cluster.Heal()
		finished.Store(0)
		time.Sleep(time.Hour)
		require.EqualValues(f, n, finished.Load())
	})
}
