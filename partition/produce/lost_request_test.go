package produce

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestLostRequestIsResentWithinDeliveryTimeout(t *testing.T) {
	for _, acks := range []partition.Acks{partition.AcksAll, partition.AcksLeader} {
		for _, timeout := range []time.Duration{time.Second, 10 * time.Second, 15 * time.Second, 30 * time.Second} {
			for lost := 2; lost <= 3; lost++ { // with AcksAll, the third request is pipelined
				t.Run(fmt.Sprintf("%v/%v/request=%d", acks, timeout, lost), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						f := newFakeCluster()
						f.delay = 5 * time.Millisecond
						f.injectFault = func(ctx context.Context, n int) injectedProduceResult {
							if n == lost {
								return injectedProduceResult{err: sleepCtx(ctx, time.Hour)}
							}
							return injectedProduceResult{}
						}
						p := startProducer(t, Config{Acks: acks, DeliveryTimeout: timeout, BatchBytes: 1}, f)
						_, err := p.SendSync(t.Context(), newRecord("a"))
						require.NoError(t, err)
						for _, v := range []string{"b", "c", "d"} {
							p.Send(t.Context(), newRecord(v), nil)
							synctest.Wait()
						}
						require.NoError(t, p.Flush(t.Context()))
						require.Equal(t, []string{"a", "b", "c", "d"}, f.partitionValues("t", 0))
					})
				})
			}
		}
	}
}

func TestSlowRequestMayUseWholeDeliveryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 10_000}
		p, err := New(Config{DeliveryTimeout: 10 * time.Second}, asCluster(c))
		require.NoError(t, err)
		sizes := []int{90_000, 90_000, 1, 90_000}
		for i, size := range sizes {
			_, err := p.SendSync(t.Context(), &Record{Topic: "t", Value: make([]byte, size)})
			require.NoError(t, err, "record %d", i)
		}
		require.Len(t, c.batchSizes, len(sizes), "nothing is resent")
		require.NoError(t, p.Close(t.Context()))
	})
}

func TestSuddenlySlowLinkIsMistakenForLossOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		p := startProducer(t, Config{DeliveryTimeout: 10 * time.Second}, f)
		for i, want := range []error{nil, ErrTimeout, nil, nil} {
			_, err := p.SendSync(t.Context(), newRecord("a"))
			require.ErrorIs(t, err, want, "record %d", i)
			f.delay = 9 * time.Second
		}
	})
}

// The round trip is long enough for each deadline to pass while a retry is in flight.
func TestSendThatGivesUpDuringRetryNamesLastResponse(t *testing.T) {
	for name, tt := range map[string]struct {
		callerTimeout time.Duration
		want          string
	}{
		"context":          {250 * time.Millisecond, "context deadline exceeded: no answer; the last response was: disk full"},
		"delivery timeout": {time.Hour, "delivery timeout passed: no answer; the last response was: disk full"},
		"first attempt":    {50 * time.Millisecond, "context deadline exceeded: no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.delay = 100 * time.Millisecond
				f.injectFault = func(context.Context, int) injectedProduceResult {
					return injectedProduceResult{code: partition.DiskFull}
				}
				p := startProducer(t, Config{DeliveryTimeout: 400 * time.Millisecond}, f)
				ctx, cancel := context.WithTimeout(t.Context(), tt.callerTimeout)
				defer cancel()

				_, err := p.SendSync(ctx, newRecord("a"))
				require.EqualError(t, err, "send to t/0: outcome unknown: "+tt.want)
				require.NotErrorIs(t, err, partition.DiskFull, "that code would claim that nothing was written")
			})
		})
	}
}
