package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/stretchr/testify/require"
)

// The registers, by the read that they check. Each has one writer, which counts up.
const (
	registerGet         = "Get"
	registerSync        = "Sync"
	registerLatestInfo  = "LatestInfo"
	registerDescribe    = "DescribeGroup"
	registerFetch       = "FetchOffsets"
	registerJobs        = "Jobs"
	registerMemberLease = "memberLease" // of each partition; a member reads its assignment's number with each record
)

// idleGroup shares its coordinator with no other group. A replaced coordinator stops responding once it has written.
const idleGroup = "reports"

const (
	faultsPerSeed = 4
	writePause    = 700 * time.Millisecond
	readPause     = 300 * time.Millisecond
	readTimeout   = time.Second
)

var (
	orders = service.JSON("orders", func(key string) string { return key }).With(samsa.TopicConfig{Partitions: 1})
	totals = service.JSONState[int]("totals")
)

// A workload writes registers through one client that reaches all brokers, and reads them in every zone.
type workload struct {
	*site
	ctx     context.Context
	running sync.WaitGroup
	history *registerHistory
	writer  *samsa.Client
}

func (w *workload) openApp(client *samsa.Client) *service.App {
	app, err := service.Open(w.t.Context(), service.Config{Client: client, Logger: quiet})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = app.Close() })
	return app
}

// keepWriting writes 1, 2 and so on. It repeats each attempt until that succeeds, so attempts must be idempotent.
func (w *workload) keepWriting(attempt func(value int) error, registers ...string) {
	w.running.Go(func() {
		for value := 1; w.ctx.Err() == nil; value++ {
			do := func() bool {
				for attempt(value) != nil {
					time.Sleep(readPause)
					if w.ctx.Err() != nil {
						return false
					}
				}
				return true
			}
			for _, register := range registers {
				inner := do
				do = func() bool { return w.history.write(register, value, inner) }
			}
			do()
			time.Sleep(writePause)
		}
	})
}

func (w *workload) keepReading(register string, read func(context.Context) (int, error)) {
	w.running.Go(func() {
		for ; w.ctx.Err() == nil; time.Sleep(readPause) {
			ctx, cancel := context.WithTimeout(w.ctx, readTimeout)
			w.history.read(register, func() (int, bool) {
				value, err := read(ctx)
				return value, err == nil
			})
			cancel()
		}
	})
}

// claimState runs a handler for a moment, so that readers of the state need no controller.
func (w *workload) claimState(state service.State[int]) {
	app := w.openApp(w.writer)
	service.HandleState(app, state.Codec.Name, orders, state, func(context.Context, string, *int) error { return nil })
	ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
	defer cancel()
	require.NoError(w.t, app.Run(ctx))
}

func (w *workload) writeState() {
	producer, err := w.writer.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Hour})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = producer.Close() })
	w.keepWriting(func(value int) error {
		_, err := producer.Send(w.ctx, samsa.Record{Topic: "totals", Key: []byte("ann"), Value: fmt.Append(nil, value)})
		return err
	}, registerGet, registerSync, registerLatestInfo)
}

// readsOf returns the ways to read Ann's latest value in a state, by their register.
func (w *workload) readsOf(app *service.App, state service.State[int]) map[string]func(context.Context) (int, error) {
	table, err := state.Table(w.ctx, app)
	require.NoError(w.t, err)
	return map[string]func(context.Context) (int, error){
		registerGet: func(ctx context.Context) (int, error) {
			value, _, err := state.Get(ctx, app, "ann")
			return value, err
		},
		registerSync: func(ctx context.Context) (int, error) {
			if err := table.Sync(ctx); err != nil {
				return 0, err
			}
			value, _, err := table.Get("ann")
			return value, err
		},
	}
}

// readState must precede writeState.
func (w *workload) readState(client *samsa.Client) {
	reads := w.readsOf(w.openApp(client), totals)
	_, first, err := unexported.Router(client).LatestInfo(w.ctx, "totals", 0)
	require.NoError(w.t, err)
	w.keepReading(registerGet, reads[registerGet])
	w.keepReading(registerSync, reads[registerSync])
	w.keepReading(registerLatestInfo, func(ctx context.Context) (int, error) {
		_, info, err := unexported.Router(client).LatestInfo(ctx, "totals", 0)
		return int(info.HighWatermark - first.HighWatermark), err
	})
}

// writeOffsets commits value n for partition n, because a commit that arrives late must change nothing.
func (w *workload) writeOffsets() {
	router := unexported.Router(w.writer)
	topic, _ := router.View.Topic("orders")
	w.keepWriting(func(value int) error {
		id := partition.ID{Topic: topic.ID, Partition: samsa.PartitionID(value)}
		return router.Groups().CommitFor(w.ctx, idleGroup, []offsets.PartitionCommit{{ID: id, Offset: 1}})
	}, registerDescribe, registerFetch)
}

func (w *workload) readOffsets(client *samsa.Client) {
	router := unexported.Router(client)
	w.keepReading(registerDescribe, func(ctx context.Context) (int, error) {
		info, err := router.Groups().Describe(ctx, idleGroup)
		return len(info.Commits), err
	})
	w.keepReading(registerFetch, func(ctx context.Context) (int, error) {
		resp, err := router.FetchOffsets(ctx, offsets.FetchRequest{Group: idleGroup, MemberEpoch: offsets.NoMember})
		return len(resp.Partitions), errors.Join(err, resp.Code.Err())
	})
}

// writeJobs schedules jobs for the distant future. A job is stored some time after it was sent, so its write lasts
// until a lookup has seen it.
func (w *workload) writeJobs() {
	app := w.openApp(w.writer)
	service.Handle(app, "mail", orders, func(context.Context, string) error { return nil })
	app.Schedules(orders)
	w.running.Go(func() { _ = app.Run(w.ctx) })
	w.keepWriting(func(value int) error {
		if err := orders.Send(w.ctx, app, "ann", service.ID(fmt.Sprint(value)), service.After(24*time.Hour)); err != nil {
			return err
		}
		time.Sleep(readPause)
		if count, err := countJobs(w.ctx, w.writer); err != nil || count < value {
			return errors.Join(err, errors.New("not stored yet"))
		}
		return nil
	}, registerJobs)
}

func countJobs(ctx context.Context, client *samsa.Client) (int, error) {
	page, err := jobs.List(ctx, client, "mail", jobs.Query{State: jobs.Scheduled, Limit: 1000})
	if err == nil && page.Incomplete != nil {
		err = errors.New(page.Incomplete[0])
	}
	return len(page.Jobs), err
}

func memberLeaseOf(p samsa.PartitionID) string { return fmt.Sprint(registerMemberLease, " ", p) }

// consumeSlowly runs a member that has enough records in its buffer to go on while it is cut off.
func (w *workload) consumeSlowly(client *samsa.Client, assignments *atomic.Int64) {
	own := make([]atomic.Int64, len(w.brokers))
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
		Group: "workers", Topics: []string{"tasks"}, Manual: true, SessionTimeout: time.Second,
		OnAssigned: func(assigned []samsa.TopicPartition) {
			for _, tp := range assigned {
				number := assignments.Add(1)
				own[tp.Partition].Store(number)
				w.history.write(memberLeaseOf(tp.Partition), int(number), func() bool { return true })
			}
		},
	})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = consumer.Close() })
	w.running.Go(func() {
		for ; w.ctx.Err() == nil; time.Sleep(readPause / 3) {
			call := w.history.tick()
			if recs, _ := consumer.Poll(w.ctx, 1); len(recs) > 0 {
				p := recs[0].Partition
				w.history.addRead(memberLeaseOf(p), call, int(own[p].Load()))
			}
		}
	})
}

// fillTasks creates a partition for each member.
func (w *workload) fillTasks() {
	require.NoError(w.t, w.writer.CreateTopic(w.ctx, samsa.TopicConfig{Name: "tasks", Partitions: len(w.brokers)}))
	producer, err := w.writer.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(w.t, err)
	recs := make([]samsa.Record, 1000*len(w.brokers))
	for i := range recs {
		recs[i] = samsa.Record{Topic: "tasks", Partition: samsa.PartitionID(i % len(w.brokers))}
	}
	_, err = producer.SendAll(w.ctx, recs)
	require.NoError(w.t, errors.Join(err, producer.Close()))
}

func recordLatestReads(t *testing.T, seed uint64, history *registerHistory) {
	rng := rand.New(rand.NewPCG(seed, 1))
	ctx, stop := context.WithCancel(t.Context())
	w := &workload{site: newSite(t, voters+rng.IntN(2), rng.IntN(2) == 0), ctx: ctx, history: history}
	defer w.running.Wait()
	defer stop()
	w.writer = w.dial(0)
	w.claimState(totals)
	w.claimState(balances)
	w.fillTasks()
	var assignments atomic.Int64
	for zone := samsa.BrokerID(1); int(zone) <= len(w.brokers); zone++ {
		client := w.client(zone)
		if rng.IntN(2) == 0 {
			client = w.dial(zone)
		}
		w.readState(client)
		w.readBalances(client)
		w.readOffsets(client)
		w.keepReading(registerJobs, func(ctx context.Context) (int, error) { return countJobs(ctx, client) })
		w.consumeSlowly(client, &assignments)
	}
	w.writeState()
	w.writeBalances(seed)
	w.writeOffsets()
	w.writeJobs()
	for range faultsPerSeed {
		w.injectFault(rng, history)
	}
}

// TestLatestReadsAreLinearizable checks the reads that promise the latest committed state, and the leases of
// members and brokers, while leaders are replaced without their knowledge (rules L1 to L4), and
// writers are killed in their transactions (rule T19).
func TestLatestReadsAreLinearizable(t *testing.T) {
	sample.Seeds(t, 1, 4, func(t *testing.T, seed uint64) {
		history := new(registerHistory)
		synctest.Test(t, func(t *testing.T) { recordLatestReads(t, seed, history) })
		for _, register := range history.violations() {
			t.Errorf("the history violates %s: it is not linearizable, and a replay may need several runs", strings.Fields(register)[0])
		}
		for _, register := range []string{
			registerGet, registerSync, registerGetAfterKills, registerSyncAfterKills,
			registerLatestInfo, registerDescribe, registerFetch, registerJobs,
		} {
			require.Greater(t, history.valuesRead(register), 2, "values that %s has returned", register)
		}
		require.Positive(t, history.valuesRead(memberLeaseOf(0)))
	})
}
