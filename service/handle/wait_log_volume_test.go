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
