package scenario

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var diskHangs = []struct {
	name string
	ops  logtest.Op
}{
	{"write", logtest.Write}, {"read", logtest.Read}, {"sync", allSyncOps},
	{"open", logtest.Open | logtest.Create}, {"rename", logtest.Rename}, {"remove", logtest.Remove},
}

const hungCallTimeout = 500 * time.Millisecond

// A hungDiskFixture is a cluster in which broker 1 leads all topics.
type hungDiskFixture struct {
	t          *testing.T
	cluster    *samsatest.Cluster
	client     *samsa.Client
	producer   *samsa.Producer // for "warm", whose next append is a plain write
	impatient  *samsa.Producer // has a DeliveryTimeout of hungCallTimeout
	transactor *samsa.Transactor
	cold       *samsa.Partition // its records are in no cache
	coldStart  samsa.PartitionEnd
	warmEnd    samsa.PartitionEnd
}

var (
	warmRecord   = samsa.Record{Topic: "warm", Value: []byte("tea")}
	warmPosition = samsa.Position{Topic: "warm", Offset: 1}
)

func newHungDiskFixture(t *testing.T, brokers int, dialed bool) *hungDiskFixture {
	durability, ctx := samsa.Synced, t.Context()
	if brokers > 1 {
		durability = samsa.Replicated // the leader writes to the followers' logs itself
	}
	c := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{
		{Name: "warm", Durability: durability}, {Name: "cold", Compact: true}, {Name: "spare"},
	}})
	producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	f := &hungDiskFixture{t: t, cluster: c, client: c.Client()}
	_, f.coldStart, err = f.client.Topic("cold").Partition(0).Bounds(ctx)
	require.NoError(t, err)
	_, err = producer.SendAll(ctx, []samsa.Record{{Topic: "cold", Key: []byte("a"), Value: []byte("1")}, {Topic: "spare"}})
	require.NoError(t, err)
	require.NoError(t, c.KillAll())
	for id := range samsa.BrokerID(brokers) {
		require.NoError(t, c.Restart(ctx, id+1))
	}
	time.Sleep(10 * time.Second)
	if !dialed {
		f.client = c.Broker(1).Client()
	}
	f.cold = f.client.Topic("cold").Partition(0)
	f.producer, err = f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	f.impatient, err = f.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: hungCallTimeout})
	require.NoError(t, err)
	f.transactor, err = f.client.NewTransactor(samsa.TransactorConfig{ID: "tx"})
	require.NoError(t, err)
	require.NoError(t, f.transactor.Init(ctx))
	require.NoError(t, f.client.Group("g").Commit(ctx, warmPosition))
	return f
}

// warmUp lets the previous call finish, and makes the followers of "warm" wait at its leader.
func (f *hungDiskFixture) warmUp() {
	ctx := f.t.Context()
	time.Sleep(100 * time.Millisecond)
	for _, topic := range []string{"warm", "cold"} {
		require.NoError(f.t, f.client.TransferLeader(ctx, topic, 0, 1))
	}
	for range 10 { // for longer than a fetch waits
		_, err := f.producer.Send(ctx, warmRecord)
		require.NoError(f.t, err)
		time.Sleep(77 * time.Millisecond)
	}
	var err error
	_, f.warmEnd, err = f.client.Topic("warm").Partition(0).Bounds(ctx)
	require.NoError(f.t, err)
}

func errorOf[T any](_ T, err error) error { return err }

func firstError[T any](seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		return err
	}
	return nil
}

// A hungCall is a public call that must return by its deadline.
type hungCall struct {
	name      string
	blockedBy logtest.Op // it must fail if these operations hang on all brokers
	want      error      // what that failure must match
	do        func(context.Context, *hungDiskFixture) error
}

var (
	errUnknown  = samsa.ErrOutcomeUnknown
	errDeadline = context.DeadlineExceeded
)

var hungWrites = []hungCall{
	{"Send", logtest.Write, errUnknown, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.producer.Send(ctx, warmRecord))
	}},
	{"Send with DeliveryTimeout", logtest.Write, errUnknown, func(_ context.Context, f *hungDiskFixture) error {
		return errorOf(f.impatient.Send(context.Background(), warmRecord))
	}},
	{"SendAsync with DeliveryTimeout", logtest.Write, errUnknown, func(_ context.Context, f *hungDiskFixture) error {
		done := make(chan error, 1)
		f.impatient.SendAsync(context.Background(), warmRecord, func(_ samsa.Record, err error) { done <- err })
		return <-done
	}},
	{"SendAll", logtest.Write, errUnknown, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.producer.SendAll(ctx, []samsa.Record{warmRecord, warmRecord}))
	}},
	{"SendTogether", logtest.Write, errUnknown, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.producer.SendTogether(ctx, []samsa.Record{warmRecord, warmRecord}))
	}},
	{"SendIf", logtest.Write, errUnknown, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.producer.SendIf(ctx, f.warmEnd, []samsa.Record{{Value: []byte("if")}}))
	}},
	{"Flush", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		f.producer.SendAsync(context.Background(), warmRecord, func(samsa.Record, error) {})
		return f.producer.Flush(ctx)
	}},
	{"Transactor.Do", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(warmRecord) })
	}},
	{"Transactor.Resolve", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return f.transactor.Resolve(ctx) }},
	{"Group.Commit", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.client.Group("g").Commit(ctx, samsa.Position{TopicPartition: warmPosition.TopicPartition, Offset: 2})
	}},
	{"Group.Reset", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.client.Group("g").Reset(ctx, samsa.StartEarliest, "warm")
	}},
}

var hungReads = []hungCall{
	{"SendIf in conflict", logtest.Read, errUnknown, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.producer.SendIf(ctx, f.coldStart, []samsa.Record{{Key: []byte("b")}}))
	}},
	{"Range", logtest.Read, errDeadline, func(ctx context.Context, f *hungDiskFixture) error { return firstError(f.cold.Range(ctx, 0, 1)) }},
	{"Partition.Records", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return firstError(f.cold.Records(ctx, 0)) }},
	{"OffsetAt", logtest.Read, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.cold.OffsetAt(ctx, time.UnixMilli(1)))
	}},
	{"Consumer.Poll and Close", logtest.Read, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"cold"}, AllPartitions: true})
		if err != nil {
			return err
		}
		defer consumer.Close()
		return errorOf(consumer.Poll(ctx, 1))
	}},
	{"OpenTable", logtest.Read, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		table, err := samsa.JSON[int]("cold").OpenTable(ctx, f.client)
		if err == nil {
			table.Close()
		}
		return err
	}},
	{"backup.Once", logtest.Read, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(backup.Once(ctx, f.client, storetest.Memory(), backup.Config{Topics: []string{"cold"}}))
	}},
	{"Bounds", 0, nil, func(ctx context.Context, f *hungDiskFixture) error {
		_, _, err := f.cold.Bounds(ctx)
		return err
	}},
	{"Topic.Info", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return errorOf(f.client.Topic("cold").Info(ctx)) }},
	{"Group.Info", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return errorOf(f.client.Group("g").Info(ctx)) }},
	{"Groups", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return errorOf(f.client.Groups(ctx)) }},
	{"Transactions", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return errorOf(f.client.Transactions(ctx)) }},
	{"BrokerStatus", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return errorOf(f.client.BrokerStatus(ctx, 1)) }},
	{"Ready", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return f.cluster.Broker(1).Ready(ctx) }},
	{"InSync", 0, nil, func(ctx context.Context, f *hungDiskFixture) error { return f.cluster.Broker(1).InSync(ctx) }},
	{"health.Check", 0, nil, func(ctx context.Context, f *hungDiskFixture) error {
		health.Check(ctx, health.Config{Client: f.client})
		return nil
	}},
}

var hungAdminCalls = []hungCall{
	{"CreateTopic", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.client.CreateTopic(ctx, samsa.TopicConfig{Name: "new"})
	}},
	{"AlterTopic", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.client.AlterTopic(ctx, samsa.TopicConfig{Name: "spare", Retention: time.Hour})
	}},
	{"AddPartitions", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return f.client.AddPartitions(ctx, "spare", 2)
	}},
	{"DeleteBefore", logtest.Write | logtest.Rename, errDeadline, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.client.Topic("spare").Partition(0).DeleteBefore(ctx, 1))
	}},
	{"DeleteTopic", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error { return f.client.DeleteTopic(ctx, "spare") }},
	{"Group.Delete", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error { return f.client.Group("g").Delete(ctx) }},
	{"AddSuperUser", logtest.Write, errDeadline, func(ctx context.Context, f *hungDiskFixture) error { return f.client.AddSuperUser(ctx, "User:ops") }},
	{"PlanResize", 0, nil, func(ctx context.Context, f *hungDiskFixture) error {
		return errorOf(f.client.PlanResize(ctx, samsa.ResizeConfig{}))
	}},
}

// callWhileHung calls do with a timeout while ops hang on the disks. It fails the test unless do returns
// within limit, and releases the disks before it returns.
func callWhileHung(t *testing.T, name string, disks []*logtest.Disk, ops logtest.Op, limit time.Duration, do func(context.Context) error) error {
	t.Helper()
	for _, disk := range disks {
		defer disk.Hold(ops, "")()
	}
	ctx, cancel := context.WithTimeout(t.Context(), hungCallTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- do(ctx) }()
	select {
	case err := <-result:
		return err
	case <-time.After(limit + 150*time.Millisecond): // Transactor.Do waits 100 ms for its abort
		t.Errorf("%s has not returned after %v", name, limit)
		return nil
	}
}

// Each call meets a disk that has just begun to hang, so that no other goroutine is blocked in its place.
func TestEveryCallReturnsOnEveryKindOfHang(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, layout := range []struct {
		name    string
		brokers int
		dialed  bool
		hung    []samsa.BrokerID
	}{
		{"sole broker", 1, false, brokerIDs(1)},
		{"all brokers, dialed client", 3, true, brokerIDs(1, 2, 3)},
		{"followers", 3, false, brokerIDs(2, 3)},
	} {
		for _, hang := range diskHangs {
			if layout.brokers > 1 && hang.ops&(logtest.Write|logtest.Read) == 0 && sample.Of(2) < 2 {
				continue
			}
			t.Run(layout.name+"/"+hang.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newHungDiskFixture(t, layout.brokers, layout.dialed)
					var disks []*logtest.Disk
					for _, id := range layout.hung {
						disks = append(disks, f.cluster.Disk(id))
					}
					for _, call := range slices.Concat(hungWrites, hungReads, hungAdminCalls) {
						f.warmUp()
						err := callWhileHung(t, call.name, disks, hang.ops, hungCallTimeout, func(ctx context.Context) error { return call.do(ctx, f) })
						if call.blockedBy&hang.ops != 0 && len(disks) == layout.brokers {
							assert.ErrorIs(t, err, call.want, call.name)
						}
					}
				})
			})
		}
	}
}

func TestOpenReturnsAtEveryCallThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		sendToPartition(t.Context(), t, broker.Client(), "orders", 0, "tea")
		require.NoError(t, broker.Close())
		for nth := 1; ; nth++ {
			release := disk.Inject(logtest.Fault{Nth: nth, Hold: true})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			began := time.Now()
			broker, err := samsa.Open(ctx, samsa.Config{FS: disk})
			cancel()
			release()
			if err == nil {
				require.Greater(t, nth, 20)
				require.NoError(t, broker.Close())
				return
			}
			require.ErrorIs(t, err, context.DeadlineExceeded, "call %d; the previous attempt must have unlocked the directory", nth)
			require.Equal(t, time.Second, time.Since(began))
			synctest.Wait()
		}
	})
}

// A released program may pass a context that is shorter than the recovery of its logs.
func TestOpenOutlastsItsContextWhileTheDiskResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		disk.Delay(900 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		broker, err := samsa.Open(ctx, samsa.Config{FS: disk})
		require.NoError(t, err)
		disk.Delay(0)
		require.NoError(t, broker.Close())
	})
}

func TestStopsReturnOnEveryKindOfHang(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	const grace = time.Second
	for _, hang := range diskHangs {
		t.Run("Shutdown/"+hang.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newHungDiskFixture(t, 1, false)
				f.warmUp()
				_ = callWhileHung(t, "Shutdown", []*logtest.Disk{f.cluster.Disk(1)}, hang.ops, hungCallTimeout+grace, func(ctx context.Context) error {
					f.producer.SendAsync(context.Background(), warmRecord, func(samsa.Record, error) {})
					_ = firstError(f.cold.Range(ctx, 0, 1))
					return f.cluster.Broker(1).Shutdown(ctx)
				})
			})
		})
		t.Run("App.Run/"+hang.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const shutdownTimeout = 5 * time.Second
				disk, jobs := logtest.NewDisk(log.NewMemFS()), service.JSON[string]("jobs", nil)
				app, err := service.Open(t.Context(), service.Config{
					Broker: samsa.Config{FS: disk}, Backup: storetest.Memory(), ShutdownTimeout: shutdownTimeout, Logger: slog.New(slog.DiscardHandler),
				})
				require.NoError(t, err)
				service.Handle(app, "work", jobs, func(ctx context.Context, job string) error {
					time.Sleep(100 * time.Millisecond)
					return jobs.Send(ctx, app, job)
				})
				running, stop := context.WithCancel(t.Context())
				stopped := make(chan error, 1)
				go func() { stopped <- app.Run(running) }()
				require.NoError(t, jobs.Send(running, app, "again"))
				time.Sleep(5 * time.Second)
				_ = callWhileHung(t, "Run", []*logtest.Disk{disk}, hang.ops, hungCallTimeout+shutdownTimeout+grace, func(ctx context.Context) error {
					<-ctx.Done()
					stop()
					return <-stopped
				})
				time.Sleep(time.Minute) // the abandoned goroutines finish
			})
		})
	}
}

// The leader's worker is blocked in a write to the follower's log.
func TestShutdownReturnsWhileTheDiskOfAnotherBrokerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHungDiskFixture(t, 3, false)
		f.warmUp()
		disks := []*logtest.Disk{f.cluster.Disk(2), f.cluster.Disk(3)}
		err := callWhileHung(t, "Shutdown", disks, logtest.Write, hungCallTimeout+12*time.Second, func(ctx context.Context) error {
			_, _ = f.producer.Send(ctx, warmRecord)
			return f.cluster.Broker(1).Shutdown(ctx)
		})
		require.ErrorContains(t, err, "the disk does not answer")
	})
}

func TestIdleBrokerGivesUpItsPartitionsOnceACallHangs(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, controller := range []bool{false, true} {
		for _, hang := range diskHangs[:2] {
			t.Run(fmt.Sprintf("%s, controller: %v", hang.name, controller), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f, ctx := newHungDiskFixture(t, 3, true), t.Context()
					victim := f.client.Cluster().Controller
					if !controller {
						victim = victim%3 + 1
					}
					for _, topic := range []string{"warm", "cold"} {
						require.NoError(t, f.client.TransferLeader(ctx, topic, 0, victim))
					}
					require.NoError(t, errorOf(f.producer.Send(ctx, warmRecord)))
					time.Sleep(10 * time.Minute)
					defer f.cluster.Disk(victim).Hold(hang.ops, "")()
					ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
					defer cancel()
					require.NoError(t, errorOf(f.producer.Send(ctx, warmRecord)))
					require.NoError(t, firstError(f.cold.Range(ctx, 0, 1)))
					for _, topic := range []string{"warm", "cold"} {
						require.NotEqual(t, victim, mustInfo(ctx, t, f.client, topic).Partitions[0].Leader, topic)
					}
				})
			})
		}
	}
}

// A leader in memory appends on the sender's goroutine, which must not write to a follower's disk.
func TestSendToLeaderInMemoryReturnsWhileFollowersHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, disk, ctx := transport.NewNetwork(), logtest.NewDisk(log.NewMemFS()), t.Context()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}}
		var brokers []*samsa.Broker
		for i, fsys := range []log.FS{log.NewMemFS(), disk} {
			broker, err := samsa.Open(ctx, samsa.Config{ID: voters[i].ID, Addr: voters[i].Addr, Voters: voters, Transport: network, FS: fsys})
			require.NoError(t, err)
			defer broker.Close()
			brokers = append(brokers, broker)
		}
		require.NoError(t, errors.Join(brokers[0].Ready(ctx), brokers[1].Ready(ctx)))
		f := &hungDiskFixture{t: t, client: brokers[0].Client(), producer: ordersProducer(t, brokers[0].Client(), samsa.ProducerConfig{})}
		for _, topic := range []string{"warm", "cold"} {
			require.NoError(t, f.client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Replicas: 2}))
		}
		f.warmUp()
		err := callWhileHung(t, "Send", []*logtest.Disk{disk}, logtest.Write, hungCallTimeout, func(ctx context.Context) error {
			return errorOf(f.producer.Send(ctx, warmRecord))
		})
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
	})
}

// Each read that is blocked holds a thread, and clients retry for as long as the disk hangs.
func TestAbandonedReadsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHungDiskFixture(t, 1, false)
		var reads atomic.Int32
		f.cluster.Disk(1).Before(func(op logtest.Op, _ string) {
			if op == logtest.Read {
				reads.Add(1)
			}
		})
		release := f.cluster.Disk(1).Hold(logtest.Read, "")
		defer release()
		for range 300 {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			require.ErrorIs(t, firstError(f.cold.Range(ctx, 0, 1)), context.DeadlineExceeded)
			cancel()
		}
		require.InDelta(t, 256, reads.Load(), 5) // the broker reads too
		require.NoError(t, errorOf(f.client.BrokerStatus(t.Context(), 1)))
		release()
		require.NoError(t, firstError(f.cold.Range(t.Context(), 0, 1)))
	})
}

func TestCloseSucceedsIfTheDiskHasJustResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		b, err := samsa.Open(t.Context(), samsa.Config{Dir: "data", FS: disk})
		require.NoError(t, err)
		require.NoError(t, b.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic}))
		producer, err := b.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		release := disk.Hold(logtest.Write, "*.log")
		_, err = producer.Send(t.Context(), samsa.Record{Topic: ordersTopic})
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)

		time.AfterFunc(time.Microsecond, release)
		require.NoError(t, b.Close())
	})
}
