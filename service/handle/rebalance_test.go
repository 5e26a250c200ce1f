package handle_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

const (
	longJobPartitions = 6
	longJobTime       = 20 * time.Minute
	doomedJobTime     = 5 * time.Minute
	longGrace         = 30 * time.Minute
)

// A longJobs is a group with a long Grace, and the history of its handler calls. A job's value is its
// kind and its partition, such as "long 2". Long jobs take longJobTime, and stuck ones take twice
// longGrace even if they are canceled. Doomed ones send to the topic "doomed" and take doomedJobTime, if
// that topic exists. Any other kind returns at once.
type longJobs struct {
	*fixture
	cfg handle.Config

	jobsMu sync.Mutex // guards calls
	calls  []*jobCall
}

type jobCall struct {
	member, job string
	outcome     string // "running", "finished" or "canceled"
}

// withLongJobs runs test on three brokers, with a job of the given kind in each partition, but no member yet.
func withLongJobs(t *testing.T, kind string, test func(*longJobs)) {
	withBrokers(t, 3, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "orders", Partitions: longJobPartitions}, samsa.TopicConfig{Name: "refunds"})
		j := &longJobs{fixture: f, cfg: mailGroupConfig("orders")}
		j.cfg.Grace, j.cfg.Consumer.RebalanceTimeout = longGrace, longGrace+time.Minute
		j.cfg.Logger = slog.New(slog.NewTextHandler(f, nil))
		j.sendToEachPartition(kind)
		test(j)
	})
}

func (j *longJobs) sendToEachPartition(kind string) {
	p, err := j.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(j, err)
	for n := range samsa.PartitionID(longJobPartitions) {
		_, err := p.Send(j.Context(), samsa.Record{Topic: "orders", Partition: n, Value: fmt.Appendf(nil, "%s %d", kind, n)})
		require.NoError(j, err)
	}
	require.NoError(j, p.Close())
}

// join starts a member, and lets a minute pass. Each finished job sends its value to "refunds".
func (j *longJobs) join(member string, client *samsa.Client) (stop func() error) {
	ctx, cancel := context.WithCancel(j.Context())
	ended := make(chan error, 1)
	go func(cfg handle.Config) {
		ended <- handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
			if err := j.run(ctx, member, string(rec.Value)); err != nil {
				return err
			}
			return forward(ctx, rec)
		})
	}(j.cfg)
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	j.Cleanup(func() { _ = stop() })
	time.Sleep(time.Minute)
	return stop
}

// run runs a job, and fails the test if another call that has not been canceled is running it too.
func (j *longJobs) run(ctx context.Context, member, job string) error {
	call := &jobCall{member, job, "running"}
	j.jobsMu.Lock()
	if slices.ContainsFunc(j.calls, func(c *jobCall) bool { return c.job == job && c.outcome == "running" }) {
		j.Errorf("%s runs twice at once", job)
	}
	j.calls = append(j.calls, call)
	j.jobsMu.Unlock()
	if strings.HasPrefix(job, "doomed") && handle.Send(ctx, samsa.Record{Topic: "doomed"}) == nil {
		time.Sleep(doomedJobTime)
	}
	outcome := "finished"
	stuck := strings.HasPrefix(job, "stuck") && member == "first"
	if stuck || strings.HasPrefix(job, "long") {
		limit := longJobTime
		if stuck {
			limit = 2 * longGrace
			defer func(end time.Time) { time.Sleep(time.Until(end)) }(time.Now().Add(limit))
		}
		select {
		case <-time.After(limit):
		case <-ctx.Done():
			outcome = "canceled"
		}
	}
	j.jobsMu.Lock()
	defer j.jobsMu.Unlock()
	call.outcome = outcome
	return ctx.Err()
}

// requireCalls compares the result of callCounts.
func (j *longJobs) requireCalls(want map[string]int) {
	j.Helper()
	require.Equal(j, want, j.callCounts())
}

// callCounts returns the number of calls, by a key such as "first finished long".
func (j *longJobs) callCounts() map[string]int {
	synctest.Wait()
	got := make(map[string]int)
	j.jobsMu.Lock()
	for _, c := range j.calls {
		got[c.member+" "+c.outcome+" "+strings.Fields(c.job)[0]]++
	}
	j.jobsMu.Unlock()
	return got
}

// requireOutput checks that exactly the jobs of these kinds have committed their output, each once.
func (j *longJobs) requireOutput(kinds ...string) {
	j.Helper()
	var want []string
	for _, kind := range kinds {
		for n := range longJobPartitions {
			want = append(want, fmt.Sprint(kind, " ", n))
		}
	}
	require.ElementsMatch(j, want, j.values("refunds"))
}

func (j *longJobs) probe() {
	j.sendToEachPartition("short")
	time.Sleep(time.Minute)
}

func TestRebalanceDelaysOnlyMovingPartitions(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.join("first", j.client)
		j.join("second", j.client)
		j.probe()
		j.requireCalls(map[string]int{"first running long": 6, "first finished short": 3})
		committed, err := j.client.Topic("refunds").Partition(0).Info(j.Context())
		require.NoError(j, err)
		require.Positive(j, committed.End)

		time.Sleep(longJobTime)
		j.requireCalls(map[string]int{"first finished long": 6, "first finished short": 3, "second finished short": 3})
		j.requireOutput("long", "short")
	})
}

func TestSecondRebalanceDuringGraceCancelsNoJob(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.join("first", j.client)
		j.join("others", j.client)
		j.join("others", j.client)
		j.probe()
		j.requireCalls(map[string]int{"first running long": 6, "first finished short": 2})
		time.Sleep(longJobTime)
		j.requireCalls(map[string]int{"first finished long": 6, "first finished short": 2, "others finished short": 4})
		j.requireOutput("long", "short")
	})
}

func TestMovingPartitionsReturnIfNewMemberLeavesDuringGrace(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.join("first", j.client)
		require.NoError(j, j.join("second", j.client)())
		j.probe()
		j.requireCalls(map[string]int{"first running long": 6, "first finished short": 6})
		time.Sleep(longJobTime)
		j.requireCalls(map[string]int{"first finished long": 6, "first finished short": 6})
		j.requireOutput("long", "short")
	})
}

func TestLostSessionDuringGraceCancelsJobsBeforeTheyMove(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.join("first", j.cluster.Broker(1).Client())
		j.join("second", j.cluster.Broker(2).Client())
		j.cluster.Isolate(1)
		time.Sleep(2 * time.Minute)
		j.requireCalls(map[string]int{"first canceled long": 6, "second running long": 6})
		j.requireLogged(6, "partition lost during a call")
		j.cluster.Heal()
		time.Sleep(longJobTime)
		j.probe()
		j.requireCalls(map[string]int{"first canceled long": 6, "second finished long": 6, "first finished short": 3, "second finished short": 3})
		j.requireOutput("long", "short")
	})
}

func TestBrokerFailuresDuringGraceCancelNoJob(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.join("first", j.client)
		j.join("second", j.client)
		for _, id := range j.cluster.Brokers() { // one of them is the coordinator
			require.NoError(j, j.cluster.Kill(id))
			time.Sleep(30 * time.Second)
			require.NoError(j, j.cluster.Restart(j.Context(), id))
			time.Sleep(30 * time.Second)
		}
		time.Sleep(longJobTime)
		j.requireCalls(map[string]int{"first finished long": 6})
		j.requireOutput("long")
	})
}

func TestStopDuringGraceAppliesStopGrace(t *testing.T) {
	sample.Heavy(t)
	for stopGrace, want := range map[time.Duration]map[string]int{
		time.Second: {"first canceled long": 6, "second finished long": 6},
		time.Hour:   {"first finished long": 6},
	} {
		withLongJobs(t, "long", func(j *longJobs) {
			j.cfg.StopGrace = stopGrace
			stop := j.join("first", j.client)
			j.join("second", j.client)
			began := time.Now()
			require.NoError(j, stop())
			require.Less(j, time.Since(began), min(stopGrace+time.Second, longJobTime))
			time.Sleep(longJobTime + time.Minute)
			j.requireCalls(want)
			j.requireOutput("long")
		})
	}
}

func TestStopDuringGraceDoesNotWaitForStuckHandlers(t *testing.T) {
	withLongJobs(t, "stuck", func(j *longJobs) {
		j.cfg.StopGrace = time.Second
		stop := j.join("first", j.client)
		j.join("second", j.client)
		began := time.Now()
		require.EqualError(j, stop(), `handle: group "mail": handlers that ignore the end of their context: 6; their records are handled again`)
		require.Less(j, time.Since(began), 3*time.Second)
		time.Sleep(2 * longGrace)
		j.requireOutput("stuck")
	})
}

func TestStuckHandlersOfMovingPartitionsGetGraceOnlyOnce(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "stuck", func(j *longJobs) {
		j.join("first", j.client)
		j.join("second", j.client)
		time.Sleep(longGrace - time.Minute - time.Second)
		j.requireCalls(map[string]int{"first running stuck": 6})
		time.Sleep(4 * time.Second)
		j.requireCalls(map[string]int{"first running stuck": 3, "first canceled stuck": 3, "second finished stuck": 3})
		time.Sleep(longGrace)
		j.requireOutput("stuck")
	})
}

func TestClientClosedDuringGraceCancelsJobsBeforeTheyMove(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		client, err := j.cluster.Dial(j.Context())
		require.NoError(j, err)
		stop := j.join("first", client)
		j.join("second", j.client)
		go func() { _ = client.Close() }()
		time.Sleep(4 * time.Second)
		j.requireCalls(map[string]int{"first running long": 6})
		time.Sleep(time.Second)
		// Close times out at the same instant, so the jobs move either now or when the session expires.
		require.Equal(j, 6, j.callCounts()["first canceled long"])
		time.Sleep(longJobTime + time.Minute)
		j.requireCalls(map[string]int{"first canceled long": 6, "second finished long": 6})
		require.ErrorIs(j, stop(), samsa.ErrClosed)
		j.requireOutput("long")
	})
}

func TestDiscardedOutputDuringGraceReloadsOnlyPartitionsThatStay(t *testing.T) {
	sample.Heavy(t)
	withLongJobs(t, "long", func(j *longJobs) {
		j.createTopics(samsa.TopicConfig{Name: "doomed"})
		j.sendToEachPartition("doomed")
		j.join("first", j.client)
		j.join("second", j.client)
		require.NoError(j, j.client.DeleteTopic(j.Context(), "doomed"))
		time.Sleep(doomedJobTime)
		j.requireCalls(map[string]int{
			"first canceled long": 6, "first running long": 3, "second running long": 3, "first finished doomed": 9, "second finished doomed": 3,
		})
		time.Sleep(longJobTime)
		j.requireOutput("long", "doomed")
	})
}

func TestStateHandlerContinuesInOtherPartitionsDuringGrace(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		f.createTopics(samsa.TopicConfig{Name: "orders", Partitions: 2})
		cfg := handle.Config{Workers: 32, Grace: longGrace, Consumer: samsa.ConsumerConfig{RebalanceTimeout: 2 * longGrace}}
		add := func(ctx context.Context, minutes int, total *int) error {
			time.Sleep(time.Duration(minutes) * time.Minute)
			*total += minutes + 1
			return ctx.Err()
		}
		want := make(map[string]int)
		send := func(prefix string, minutes int) {
			for i := range 10 {
				f.produce(keyed(fmt.Sprint(prefix, i), fmt.Sprint(minutes)))
				want[fmt.Sprint(prefix, i)] = minutes + 1
			}
			time.Sleep(time.Minute)
		}
		startState(f, cfg, totalsState, add)
		send("long", 20)
		startState(f, cfg, totalsState, add)
		time.Sleep(time.Minute)
		send("short", 0)
		stored := len(readState(f, totalsState))
		require.Positive(f, stored)
		require.Less(f, stored, 10)
		time.Sleep(20 * time.Minute)
		f.requireState(want)
		f.requireLogged(0, "running handlers canceled")
	})
}
