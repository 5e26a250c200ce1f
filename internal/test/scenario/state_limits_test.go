package scenario

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startLimitedCluster returns a cluster with the topics "in" and "out", and a dialled client.
func startLimitedCluster(t *testing.T, brokers int, cfg samsa.Config) (*samsatest.Cluster, *samsa.Client) {
	c := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Broker: cfg, Topics: []samsa.TopicConfig{{Name: "in", Partitions: 1}, {Name: "out", Partitions: 1}}})
	client, err := c.Dial(t.Context())
	require.NoError(t, err)
	return c, client
}

// fillLimit creates 100 objects concurrently, and returns how many were not refused because of setting.
func fillLimit(t *testing.T, setting string, create func(name string) error) int {
	var accepted atomic.Int32
	var all sync.WaitGroup
	for i := range 100 {
		all.Go(func() {
			if err := create(fmt.Sprint("flood-", i)); err == nil {
				accepted.Add(1)
			} else if assert.ErrorIs(t, err, samsa.ErrLimitExceeded) {
				assert.ErrorContains(t, err, setting)
			}
		})
	}
	all.Wait()
	return int(accepted.Load())
}

// A stateCreator creates one object of each limited kind.
type stateCreator struct {
	ctx    context.Context
	client *samsa.Client
}

func (c stateCreator) topic(name string) error {
	return c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: name, Partitions: 1})
}

func (c stateCreator) group(name string) error {
	return c.client.Group(name).Reset(c.ctx, samsa.Start{}, "in")
}

func (c stateCreator) transactionalID(name string) error {
	tr, err := c.client.NewTransactor(samsa.TransactorConfig{ID: name})
	if err != nil {
		return err
	}
	defer tr.Close()
	return tr.Init(c.ctx)
}

func (c stateCreator) member(groupName, id string, session time.Duration) error {
	router := unexported.Router(c.client)
	return router.RelayToCoordinator(c.ctx, time.Minute, func(ctx context.Context) (partition.Code, error) {
		resp, err := router.Heartbeat(ctx, group.HeartbeatRequest{Group: groupName, Member: id, Sequence: 1, Topics: []string{"in"}, SessionMs: int32(session.Milliseconds())})
		return resp.Code, err
	}).Err()
}

func TestHandlersRestartWhileClientHasFilledLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, client := startLimitedCluster(t, 1, samsa.Config{MaxPartitions: 10, MaxGroups: 10, MaxMembers: 10, MaxOffsets: 10, MaxTransactionalIDs: 10})
		ctx, create := t.Context(), stateCreator{t.Context(), client}
		require.Equal(t, 8, fillLimit(t, "MaxPartitions", create.topic))
		require.ErrorIs(t, client.AddPartitions(ctx, "in", 2), samsa.ErrLimitExceeded)
		require.NoError(t, create.topic("in"))
		require.Equal(t, 10, fillLimit(t, "MaxMembers", func(id string) error { return create.member("crowd", id, time.Hour) }))
		require.Equal(t, 9, fillLimit(t, "MaxGroups", create.group))
		require.Equal(t, 10, fillLimit(t, "MaxTransactionalIDs", create.transactionalID))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "crowd", Topics: []string{"in"}})
		require.NoError(t, err)
		_, err = consumer.Poll(ctx, 1)
		require.ErrorIs(t, err, samsa.ErrLimitExceeded)
		consumer.Close()
		problems := health.Check(ctx, health.Config{Client: client}).Problems
		require.Len(t, slices.DeleteFunc(problems, func(p health.Problem) bool { return p.Kind != health.NearLimit }), 5)

		for round := range 2 {
			require.NoError(t, c.Kill(1))
			require.NoError(t, c.Restart(ctx, 1))
			require.ErrorIs(t, create.topic("late"), samsa.ErrLimitExceeded)
			stop := c.Go(t, func(ctx context.Context) error {
				return handle.Run(ctx, c.Broker(1).Client(), handle.Config{Group: "host", Topics: []string{"in"}}, func(ctx context.Context, _ samsa.Record) error {
					return handle.Send(ctx, samsa.Record{Topic: "out"})
				})
			})
			c.Seed(t, "in", samsatest.Record{})
			c.Collect(t, "out", round+1)
			stop()
		}
		require.Equal(t, 9, fillLimit(t, "MaxGroups", create.group), "existing groups")
		require.Equal(t, 10, fillLimit(t, "MaxTransactionalIDs", create.transactionalID), "existing IDs")
	})
}

func TestStateBeyondLimitsOpensAndRecoversWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, fsys, store := t.Context(), log.NewMemFS(), storetest.Memory()
		b, err := samsa.Open(ctx, samsa.Config{FS: fsys})
		require.NoError(t, err)
		require.NoError(t, b.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "in", Partitions: 12}))
		require.Equal(t, 100, fillLimit(t, "", stateCreator{ctx, b.Client()}.group))
		_, err = backup.Once(ctx, b.Client(), store, backup.Config{})
		require.NoError(t, err)
		require.NoError(t, b.Close())

		for _, fsys := range []log.FS{fsys, log.NewMemFS()} {
			b, err := samsa.Open(ctx, samsa.Config{FS: fsys, MaxPartitions: 1, MaxGroups: 1, MaxOffsets: 1, MaxCommitBytes: 100})
			require.NoError(t, err)
			defer b.Close()
			_, err = backup.Recover(ctx, b.Client(), store)
			require.NoError(t, err)
			names, err := b.Client().Groups(ctx)
			require.NoError(t, err)
			require.Len(t, names, 100)
			require.EqualValues(t, 1200, b.Limits()[limits.Offsets].Used)
			for _, name := range names {
				require.NoError(t, b.Client().Group(name).Delete(ctx))
			}
			require.NoError(t, b.Client().DeleteTopic(ctx, "in"))
			for _, l := range b.Limits() {
				require.Zero(t, l.Used, l.Name)
			}
		}
	})
}

func TestGroupUsageMovesWithCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, client := startLimitedCluster(t, 3, samsa.Config{MaxGroups: 30})
		_, err := unexported.Router(client).OffsetsTopic(t.Context())
		require.NoError(t, err)
		time.Sleep(time.Minute)
		accepted := fillLimit(t, "MaxGroups", stateCreator{t.Context(), client}.group)
		require.InDelta(t, 30, accepted, 5, "the brokers share the limit")
		usage := func(ids ...samsa.BrokerID) (n int) {
			time.Sleep(2 * time.Minute)
			for _, id := range ids {
				n += int(c.Broker(id).Limits()[limits.Groups].Used)
			}
			return n
		}
		require.NoError(t, c.Kill(1))
		require.Equal(t, accepted, usage(2, 3))
		require.NoError(t, c.Restart(t.Context(), 1))
		require.Equal(t, accepted, usage(1, 2, 3))
	})
}

func TestSmallVoterLimitsPartitionsOnlyByTheirMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, voters := transport.NewNetwork(), []samsa.Voter{{ID: 1, Addr: "voter"}}
		var client *samsa.Client
		for _, cfg := range []samsa.Config{{ID: 1, Addr: "voter", VoterOnly: true, MaxPartitions: 4}, {ID: 2, Addr: "data", MaxPartitions: 100}} {
			cfg.Transport, cfg.Voters = network, voters
			cfg.InMemory = true
			b, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			defer b.Close()
			require.NoError(t, b.Ready(t.Context()))
			client = b.Client()
		}
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "in", Partitions: 60}))
		require.ErrorContains(t, client.AddPartitions(t.Context(), "in", 90), "broker 1 would count 5 partitions")
	})
}

func TestGroupsWithoutMembersAndOffsetsMakeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startLimitedCluster(t, 1, samsa.Config{MaxGroups: 10})
		create := stateCreator{t.Context(), client}
		require.NoError(t, create.group("kept"))
		require.Equal(t, 9, fillLimit(t, "MaxGroups", func(name string) error { return create.member(name, "m", time.Second) }))
		other := func(name string) error { return create.group("other-" + name) }
		time.Sleep(9 * time.Minute)
		require.Zero(t, fillLimit(t, "MaxGroups", other))
		time.Sleep(2 * time.Minute)
		require.Positive(t, fillLimit(t, "MaxGroups", other))
		_, err := client.Group("kept").Info(t.Context())
		require.NoError(t, err)
	})
}

func TestGeneratedIDsExpireEarlyNearTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		previous := debug.SetMemoryLimit(64 << 20) // no setting lowers this limit
		c, client := startLimitedCluster(t, 1, samsa.Config{})
		debug.SetMemoryLimit(previous)
		ctx, router := t.Context(), unexported.Router(client)
		send := func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: "out"}) }
		idle, err := client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		defer idle.Close()
		require.NoError(t, idle.Do(ctx, send))
		synctest.Wait()

		// One open transaction takes all of the limit but 150.
		hog, err := router.Transactions().InitTransactions(ctx, txn.InitRequest{Name: "hog", Owner: partition.UUID{1}, TimeoutMs: 900_000})
		require.NoError(t, err)
		for round, want := range []partition.Code{partition.OK, partition.TooManyTransactions} {
			join := txn.JoinRequest{Name: "hog", Producer: hog.Producer, Add: true}
			for i := range (c.Broker(1).Limits()[limits.Transactions].Max - 150) / 2 {
				join.Participants = append(join.Participants, txn.Participant{Group: fmt.Sprint(round, i)})
			}
			resp, err := router.Transactions().JoinTransaction(ctx, join)
			require.NoError(t, err)
			require.Equal(t, want, resp.Code)
		}
		for range 300 {
			require.NoError(t, stateCreator{ctx, client}.transactionalID(""))
			time.Sleep(2 * time.Second)
		}
		require.NoError(t, idle.Do(ctx, send), "the owner of an expired ID notices nothing")
	})
}
