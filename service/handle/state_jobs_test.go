package handle_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

func TestSustainedHotKeyKeepsItsOrderAndRate(t *testing.T) {
	sample.Heavy(t)
	const records, perRecord = 4000, 10 * time.Millisecond
	withStateFixtures(t, func(f *fixture) {
		var recs []samsa.Record
		for n := range records {
			recs = append(recs, keyed("a", strconv.Itoa(n)))
		}
		f.produce(recs...)
		f.cluster.Disk(f.cluster.Brokers()[0]).Delay(10 * time.Millisecond)
		count := func(_ context.Context, n int, next *int) error {
			if time.Sleep(perRecord); n != *next {
				return handle.Permanent(errors.New("out of order"))
			}
			*next++
			return nil
		}
		for range 2 { // the second member continues from the wait topic
			stop := startState(f, handle.Config{}, totalsState, count)
			time.Sleep(records * perRecord * 2 / 3)
			stop()
			require.Contains(f, unexported.KnownTopics(f.client), topics.WaitTopic("mail", "orders"))
		}
		require.Equal(f, map[string]int{"a": records}, readState(f, totalsState))
		require.Empty(f, f.deadLetters())
	})
}

func TestCanceledJobsLeaveNoTraceInState(t *testing.T) {
	sample.Heavy(t)
	for _, state := range []jobs.State{jobs.Running, jobs.Retrying} {
		for _, forwarded := range []bool{false, true} {
			withStateFixtures(t, func(f *fixture) {
				require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
				stop := startState(f, handle.Config{Timeout: time.Hour}, totalsState, func(ctx context.Context, n int, total *int) error {
					if *total += n; n == 10 && state == jobs.Retrying {
						return handle.Later(time.Hour, errors.New("failed"))
					} else if n == 10 {
						<-ctx.Done()
					}
					return nil
				})
				recs := []samsa.Record{keyed("a", "1"), keyed("a", "10"), keyed("a", "100"), keyed("a", "1000")}
				for i := range recs {
					if recs[i].Partition, _ = samsa.Murmur2.Partition(recs[i].Key, 2); forwarded {
						recs[i].Partition ^= 1
					}
				}
				recs[1].Headers = []samsa.Header{{Key: "samsa-job-id", Value: []byte("ten")}}
				p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
				require.NoError(f, err)
				_, err = p.SendAll(f.Context(), recs)
				require.NoError(f, errors.Join(err, p.Close()))
				time.Sleep(40 * time.Second)

				page, err := jobs.List(f.Context(), f.client, "mail", jobs.Query{Topic: "orders"})
				require.NoError(f, err)
				require.Len(f, page.Jobs, 3)
				waiting := slices.IndexFunc(page.Jobs, func(j jobs.Job) bool { return j.State == jobs.Waiting && string(j.Record.Value) == "100" })
				require.GreaterOrEqual(f, waiting, 0, page.Jobs)
				inTime, err := jobs.Cancel(f.Context(), f.client, "mail", page.Jobs[waiting].Ref)
				require.NoError(f, err)
				require.True(f, inTime)
				inTime, err = jobs.Cancel(f.Context(), f.client, "mail", jobs.ByID("orders", "ten"))
				require.NoError(f, err)
				require.Equal(f, state == jobs.Retrying, inTime)
				f.requireState(map[string]int{"a": 1001})

				stop()
				f.startTotals()
				time.Sleep(2 * time.Hour)
				f.requireState(map[string]int{"a": 1001})
			})
		}
	}
}
