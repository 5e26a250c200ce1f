package groups

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

var jobsPartition = samsa.TopicPartition{Topic: "jobs"}

// A resetFixture has the topic "jobs" with 10 records. Only the leader has the last 5.
type resetFixture struct {
	*testing.T
	cluster          *samsatest.Cluster
	client           *samsa.Client
	leader, follower samsa.BrokerID
}

func withResetFixture(t *testing.T, test func(*resetFixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{{Name: "jobs", Replicas: 2, MinISR: 1}}})
		info, err := c.Client().Topic("jobs").Partition(0).Info(t.Context())
		require.NoError(t, err)
		f := &resetFixture{T: t, cluster: c, client: c.Client(), leader: info.Replicas[0], follower: info.Replicas[1]}
		f.send(5)
		f.commit("other", samsa.Position{}) // creates the offsets topic on all brokers
		require.NoError(t, f.client.Group("other").Delete(t.Context()))
		require.NoError(t, c.Kill(f.follower))
		time.Sleep(15 * time.Second)
		f.send(5)
		test(f)
	})
}

func (f *resetFixture) send(n int) {
	for range n {
		f.cluster.Seed(f.T, "jobs", samsatest.Record{Value: "0"})
	}
	time.Sleep(time.Second)
}

func (f *resetFixture) commit(group string, pos samsa.Position) {
	pos.TopicPartition = jobsPartition
	require.NoError(f, f.client.Group(group).Commit(f.Context(), pos))
}

func (f *resetFixture) reset(group string) {
	require.NoError(f, f.client.Group(group).Reset(f.Context(), samsa.StartLatest, "jobs"))
}

// replaceRecords loses the last 5 records, and sends 7 new ones.
func (f *resetFixture) replaceRecords() {
	require.NoError(f, f.cluster.Kill(f.leader))
	require.NoError(f, f.cluster.Restart(f.Context(), f.follower))
	time.Sleep(20 * time.Second)
	_, err := f.client.ElectUnclean(f.Context(), "jobs", 0, f.follower)
	require.NoError(f, err)
	require.NoError(f, f.cluster.Restart(f.Context(), f.leader))
	time.Sleep(20 * time.Second)
	f.send(7)
}

// join returns a member of the group "work" that has its partition, and has read no record.
func (f *resetFixture) join() *samsa.Consumer {
	consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "work", Topics: []string{"jobs"}, Start: samsa.StartLatest})
	require.NoError(f, err)
	ctx, cancel := context.WithTimeout(f.Context(), 10*time.Second)
	defer cancel()
	_, err = consumer.Poll(ctx, 1)
	require.ErrorIs(f, err, context.DeadlineExceeded)
	return consumer
}

// handle runs the group "work" for a minute, and returns the number of records that it got.
func (f *resetFixture) handle(formerGroup string) int {
	var n atomic.Int64
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	cfg := handle.Config{Group: "work", FormerGroup: formerGroup, Topics: []string{"jobs"}, Logger: slog.New(slog.DiscardHandler)}
	require.NoError(f, handle.Run(ctx, f.client, cfg, func(context.Context, samsa.Record) error {
		n.Add(1)
		return nil
	}))
	return int(n.Load())
}

// stored returns the first commit of a group, as its coordinator has it.
func (f *resetFixture) stored(group string) offsets.Commit {
	info, err := unexported.Router(f.client).Groups().Describe(f.Context(), group)
	require.NoError(f, err)
	commit := info.Commits[0].Commit
	commit.Timestamp = 0
	return commit
}

func TestPositionWithoutEpochCoversNoLaterRecord(t *testing.T) {
	for name, moveToEnd := range map[string]func(*resetFixture){
		"Reset":                 func(f *resetFixture) { f.reset("work") },
		"Commit":                func(f *resetFixture) { f.commit("work", samsa.Position{Offset: 10, Epoch: -1}) },
		"Commit with metadata":  func(f *resetFixture) { f.commit("work", samsa.Position{Offset: 10, Epoch: -1, Metadata: "m"}) },
		"StartLatest":           func(f *resetFixture) { require.NoError(f, f.join().Close()) },
		"Seek in a transaction": commitSeekInTransaction,
	} {
		t.Run(name, func(t *testing.T) {
			withResetFixture(t, func(f *resetFixture) {
				moveToEnd(f)
				f.replaceRecords()
				require.Equal(f, 7, f.handle(""))
			})
		})
	}
}

func commitSeekInTransaction(f *resetFixture) {
	f.commit("work", samsa.Position{Offset: 9})
	consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "work", Topics: []string{"jobs"}, Manual: true})
	require.NoError(f, err)
	transactor, err := f.client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	require.NoError(f, err)
	_, err = consumer.Poll(f.Context(), 1)
	require.NoError(f, err)
	require.NoError(f, consumer.Seek(jobsPartition, 10))
	require.NoError(f, transactor.Do(f.Context(), func(*samsa.Tx) error { return nil }))
	require.NoError(f, transactor.Close())
	require.NoError(f, consumer.Close())
	require.EqualValues(f, 10, f.stored("work").Offset)
}

func TestResetAfterALossDoesNotReturnToIt(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		f.replaceRecords()
		f.reset("work")
		f.send(1)
		require.Equal(f, 1, f.handle(""))
	})
}

func TestKeptTopicHoldsRecordsThatFollowALostReset(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		f.reset("work")
		f.replaceRecords()
		app, err := service.Open(f.Context(), service.Config{Client: f.client, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(f, err)
		require.NoError(f, service.JSON[int]("jobs", nil).KeepUntilHandled("work").Send(f.Context(), app, 0))
		time.Sleep(3 * time.Minute)
		require.NoError(f, app.Close())
		info, err := f.client.Topic("jobs").Partition(0).Info(f.Context())
		require.NoError(f, err)
		require.EqualValues(f, 5, info.Start)
	})
}

func TestRenameAfterALossKeepsTheEpoch(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		f.reset("former")
		f.replaceRecords()
		require.Equal(f, 7, f.handle("former"))
	})
}

func TestHandoverAfterALossKeepsTheEpoch(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: topics.InboxTopic("work"), Replicas: 2}))
		f.reset(topics.InputGroup("work"))
		f.replaceRecords()
		require.Equal(f, 7, f.handle(""))
	})
}

func TestResetShowsNoMetadata(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		f.reset("work")
		require.True(f, f.stored("work").IsReset())
		info, err := f.client.Group("work").Info(f.Context())
		require.NoError(f, err)
		require.Empty(f, info.Partitions[0].Metadata)

		consumer := f.join()
		positions, err := consumer.Committed(f.Context())
		require.NoError(f, err)
		require.Empty(f, positions[0].Metadata)
		require.NoError(f, consumer.Close())
	})
}

func TestResetHasAnEpochEvenIfItOverridesAHandover(t *testing.T) {
	for _, groups := range [][2]string{{"work", "work.inputs"}, {"work.inputs", "work"}} {
		own, other := groups[0], groups[1]
		withResetFixture(t, func(f *resetFixture) {
			require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: topics.InboxTopic("work"), Replicas: 2}))
			f.commit(other, samsa.Position{Offset: 3})
			f.reset(own)
			require.Equal(f, offsets.ResetMetadata, f.stored(own).Metadata)
			require.NotEqual(f, log.NoEpoch, f.stored(own).Epoch)
		})
	}
}

func TestResetHasNoEpochAtOffsetZeroOrInARequeueTopic(t *testing.T) {
	withResetFixture(t, func(f *resetFixture) {
		require.NoError(f, f.client.Group("first").Reset(f.Context(), samsa.StartEarliest, "jobs"))
		require.Equal(f, offsets.Commit{Epoch: log.NoEpoch}, f.stored("first"))

		requeue := topics.RequeueTopic("work")
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: requeue, Replicas: 2}))
		f.cluster.Seed(f.T, requeue, samsatest.Record{Value: "0"})
		require.NoError(f, f.client.Group("work").Reset(f.Context(), samsa.StartLatest, requeue))
		require.Equal(f, offsets.Commit{Offset: 1, Epoch: log.NoEpoch}, f.stored("work"))
	})
}
