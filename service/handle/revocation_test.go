package handle_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// sendTo sends a job of a kind to one partition, and lets it start.
func (j *longJobs) sendTo(n samsa.PartitionID, kind string) {
	p, err := j.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(j, err)
	_, err = p.Send(j.Context(), samsa.Record{Topic: "orders", Partition: n, Value: fmt.Appendf(nil, "%s %d", kind, n)})
	require.NoError(j, err)
	require.NoError(j, p.Close())
	time.Sleep(10 * time.Second)
}

// stopInBackground lets a stop begin, and returns a function that waits for its end.
func (j *longJobs) stopInBackground(stop func() error) (wait func()) {
	var stopping sync.WaitGroup
	stopping.Go(func() { _ = stop() }) // wait reports the result
	time.Sleep(time.Second)
	return func() {
		stopping.Wait()
		require.NoError(j, stop())
	}
}

func TestLongJobHoldsOnlyItsPartitionInARebalance(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "first", func(j *longJobs) {
		j.join("first", j.client)
		j.sendTo(longJobPartitions-1, "long") // the assignor moves the last partitions
		j.join("second", j.client)
		j.probe()
		j.requireCalls(map[string]int{"first finished first": 6, "first running long": 1, "first finished short": 3, "second finished short": 2})
		time.Sleep(longJobTime)
		j.requireCalls(map[string]int{"first finished first": 6, "first finished long": 1, "first finished short": 3, "second finished short": 3})
	})
}

// The job outlasts both Grace and the rebalance timeout.
func TestLongJobHoldsOnlyItsPartitionInAStop(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "first", func(j *longJobs) {
		j.cfg.Grace, j.cfg.Consumer.RebalanceTimeout, j.cfg.StopGrace = 0, 0, longGrace
		stop := j.join("first", j.client)
		j.sendTo(0, "long")
		wait := j.stopInBackground(stop)
		j.join("second", j.client)
		j.probe()
		j.requireCalls(map[string]int{"first finished first": 6, "first running long": 1, "second finished short": 5})
		wait()
		time.Sleep(time.Second)
		j.requireCalls(map[string]int{"first finished first": 6, "first finished long": 1, "second finished short": 6})
		require.Len(j, j.values("refunds"), 13)
	})
}

func TestStoppingMemberWithInstanceIDReleasesNothing(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "first", func(j *longJobs) {
		j.cfg.Consumer.InstanceID = "a"
		stop := j.join("first", j.client)
		j.cfg.Consumer.InstanceID = "b"
		j.join("second", j.client)
		j.sendTo(0, "long")
		wait := j.stopInBackground(stop)
		j.probe()
		j.requireCalls(map[string]int{"first finished first": 6, "first running long": 1, "second finished short": 3})
		wait()
	})
}

// A stop that is announced costs the group one more epoch.
func TestStopIsAnnouncedOnlyIfCallsOutlastReleaseDelay(t *testing.T) {
	for callTime, epochs := range map[time.Duration]int{99 * time.Millisecond: 1, 101 * time.Millisecond: 2} {
		withLongJobs(t, "first", func(j *longJobs) {
			ctx, cancel := context.WithCancel(j.Context())
			defer cancel()
			require.NoError(j, handle.Run(ctx, j.client, j.cfg, func(context.Context, samsa.Record) error {
				cancel()
				time.Sleep(callTime)
				return nil
			}))
			info, err := unexported.Router(j.client).Groups().Describe(j.Context(), "mail")
			require.NoError(j, err)
			require.EqualValues(j, 1+epochs, info.Epoch, callTime)
		})
	}
}

func TestRunningJobCanBeCanceledWhileItsPartitionLeaves(t *testing.T) {
	for _, stops := range []bool{false, true} {
		withLongJobs(t, "first", func(j *longJobs) {
			j.cfg.Timeout = longGrace // or else a cancellation would not end the call's context
			stop, wait := j.join("first", j.client), func() {}
			j.sendTo(longJobPartitions-1, "long")
			if stops {
				wait = j.stopInBackground(stop)
			}
			j.join("second", j.client)
			page, err := jobs.List(j.Context(), j.client, "mail", jobs.Query{State: jobs.Running})
			require.NoError(j, err)
			require.Len(j, page.Jobs, 1)

			began := time.Now()
			inTime, err := jobs.Cancel(j.Context(), j.client, "mail", page.Jobs[0].Ref)
			require.NoError(j, err)
			require.False(j, inTime)
			wait()
			require.Less(j, time.Since(began), time.Second)
			j.probe()
			calls := j.callCounts()
			require.Equal(j, 1, calls["first canceled long"])
			require.Zero(j, calls["second running long"])
			require.Equal(j, 6, calls["first finished short"]+calls["second finished short"])
		})
	}
}

func TestStateKeepsUpdateOfLongJobWhoseTopicIsRecreated(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cfg := handle.Config{Grace: longGrace, Consumer: samsa.ConsumerConfig{RebalanceTimeout: 2 * longGrace}}
		add := func(ctx context.Context, minutes int, total *int) error {
			time.Sleep(time.Duration(minutes) * time.Minute)
			*total += minutes + 1
			return ctx.Err()
		}
		f.produce(keyed("a", "5"))
		startState(f, cfg, totalsState, add)
		time.Sleep(time.Minute)
		startState(f, cfg, totalsState, add)
		f.recreateTopic("orders")
		f.produce(keyed("a", "0"))
		time.Sleep(10 * time.Minute)
		f.requireState(map[string]int{"a": 7})
	})
}

// The job is in the forward topic, and needs the store of its home, which has no call of its own.
func TestForwardedLongJobKeepsItsHome(t *testing.T) {
	for _, returned := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
			cfg := handle.Config{Grace: longGrace, Consumer: samsa.ConsumerConfig{RebalanceTimeout: 2 * longGrace}}
			var calls atomic.Int32
			add := func(ctx context.Context, _ int, total *int) error {
				calls.Add(1)
				time.Sleep(5 * time.Minute)
				*total++
				return ctx.Err()
			}
			startState(f, cfg, totalsState, add)
			time.Sleep(5 * time.Second)
			rec := keyed("a", "1")
			for home, _ := samsa.Murmur2.Partition(rec.Key, 2); home != 1; home, _ = samsa.Murmur2.Partition(rec.Key, 2) {
				rec.Key = append(rec.Key, 'a')
			}
			p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			require.NoError(f, err)
			_, err = p.Send(f.Context(), rec) // to partition 0
			require.NoError(f, err)
			time.Sleep(time.Minute)

			stop := startState(f, cfg, totalsState, add)
			time.Sleep(time.Minute)
			if returned {
				stop()
			}
			time.Sleep(10 * time.Minute)
			f.requireState(map[string]int{string(rec.Key): 1})
			require.EqualValues(f, 1, calls.Load(), "returned: %v", returned)
		})
	}
}

func TestHandoversOfAMemberWithManyPartitionsAreSpacedOut(t *testing.T) {
	const partitions, spacing = 100, 100 * time.Millisecond
	jobTimes := []time.Duration{10 * time.Second, 10*time.Second + spacing/2, 10*time.Second + 3*spacing, 20 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: partitions}))
		p, err := c.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for n := range 2 * len(jobTimes) {
			p.SendAsync(t.Context(), samsa.Record{Topic: "orders", Partition: samsa.PartitionID(n / 2), Key: []byte("k"), Value: []byte{}}, nil)
		}
		require.NoError(t, p.Close())
		began, nextStarts := time.Now(), make([]time.Duration, len(jobTimes))
		run := func(ctx context.Context) error {
			cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, StopGrace: time.Minute}
			return handle.Run(ctx, c.Client(), cfg, func(_ context.Context, rec samsa.Record) error {
				if rec.Offset == 0 {
					time.Sleep(jobTimes[rec.Partition] - time.Since(began))
				} else {
					nextStarts[rec.Partition] = time.Since(began)
				}
				return nil
			})
		}
		stop := c.Go(t, run)
		time.Sleep(time.Second)
		var stopping sync.WaitGroup
		stopping.Go(stop)
		time.Sleep(time.Second)
		c.Go(t, run)
		stopping.Wait()
		c.WaitIdle(t)
		for n, want := range []time.Duration{jobTimes[0], jobTimes[0] + spacing, jobTimes[2]} {
			require.InDelta(t, want, nextStarts[n], float64(spacing/4), "partition %d", n)
		}
	})
}
