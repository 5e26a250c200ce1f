package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestOpenAndDialReportEveryConfigError(t *testing.T) {
	_, err := samsa.Open(t.Context(), samsa.Config{
		InMemory: true, ID: -1, Addr: "a", SessionTimeout: -time.Second, Voters: []samsa.Voter{{ID: 2, Addr: "b"}, {ID: 2, Addr: "c"}},
	})
	for _, part := range []string{"ID is -1", "Addr", "Transport", "SessionTimeout", "broker 2", "an address of its own"} {
		require.ErrorContains(t, err, part)
	}
	for wantText, cfg := range map[string]samsa.Config{
		"SessionTimeout is 3ns":  {SessionTimeout: 3}, // the caller meant seconds
		"ElectionTimeout is 1ns": {ElectionTimeout: 1},
		"Dir is empty":           {},
		"InMemory is set":        {InMemory: true, Dir: t.TempDir()},
		"with Dir or FS":         {InMemory: true, FS: log.NewMemFS()},
		"Rack has 257 bytes":     {Rack: strings.Repeat("r", 257)},
		`broker 2 at "b"; give`:  {ID: 3, Addr: "c", Transport: transport.NewNetwork(), Voters: []samsa.Voter{{ID: 1, Addr: "b"}, {ID: 2, Addr: "b"}}},
	} {
		_, err := samsa.Open(t.Context(), cfg)
		require.ErrorContains(t, err, wantText)
	}
	_, err = samsa.Dial(t.Context(), samsa.DialConfig{Transport: transport.NewNetwork(), Addrs: []string{"a", ""}})
	require.ErrorContains(t, err, `["a" ""]`)
}

func TestBrokerAndClientCloseAreIdempotent(t *testing.T) {
	ctx := testContext(t)
	network := transport.NewNetwork()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}})
	require.NoError(t, err)
	require.NoError(t, broker.Ready(ctx))
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
	require.NoError(t, err)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	require.NoError(t, broker.Shutdown(ctx))
	<-broker.Done()
	require.NoError(t, broker.Err())
	require.NoError(t, broker.Close())
	require.NoError(t, broker.Shutdown(ctx))
	require.NoError(t, client.Close())
	require.NoError(t, client.Close())
	_, err = client.NewProducer(samsa.ProducerConfig{})
	require.ErrorIs(t, err, samsa.ErrClosed)
	_, err = samsa.Dial(ctx, samsa.DialConfig{})
	require.Error(t, err)
}

func TestRecordsSurviveBrokerRestart(t *testing.T) {
	ctx := testContext(t)
	dir := t.TempDir()
	for round := range 3 {
		broker, err := samsa.Open(ctx, samsa.Config{Dir: dir})
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		rec, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: fmt.Append(nil, round)})
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(round), rec.Offset)
		n := 0
		for rec, err := range client.Topic("t").Partition(0).Records(ctx, 0) {
			require.NoError(t, err)
			require.Equal(t, fmt.Append(nil, n), rec.Value)
			if n++; n > round {
				break
			}
		}
		require.NoError(t, broker.Close())
	}
}

func TestConstructorsCopyTheCallersSlices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		voters := []samsa.Voter{{ID: 1, Addr: "one"}}
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "one", Transport: transport.NewNetwork(), Voters: voters})
		require.NoError(t, err)
		defer broker.Close()
		voters[0].Addr = "reused"
		_, err = ordersProducer(t, broker.Client(), samsa.ProducerConfig{}).Send(ctx, samsa.Record{Topic: ordersTopic})
		require.NoError(t, err)
		clear(broker.Quorum().Voters)
		require.Equal(t, []samsa.Voter{{ID: 1, Addr: "one"}}, broker.Quorum().Voters)

		for _, cfg := range []samsa.ConsumerConfig{
			{Group: "g", Topics: []string{ordersTopic}}, {AllPartitions: true, Topics: []string{ordersTopic}},
			{Partitions: []samsa.TopicPartition{{Topic: ordersTopic}}},
		} {
			consumer, err := broker.Client().NewConsumer(cfg)
			require.NoError(t, err)
			clear(cfg.Topics)
			clear(cfg.Partitions)
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
		}
	})
}

// tempDirOnDisk returns a path on the real file system. It skips the test on platforms without
// directory locking.
func tempDirOnDisk(t *testing.T) string {
	if _, ok := log.OS().(log.Locker); !ok {
		t.Skip("the system's disk is no log.Locker here")
	}
	return filepath.Join(t.TempDir(), "a", "b")
}

func TestOpenLocksDataDirectory(t *testing.T) {
	ctx, dir := testContext(t), tempDirOnDisk(t)
	first, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err)
	_, err = samsa.Open(ctx, samsa.Config{Dir: dir})
	require.ErrorIs(t, err, samsa.ErrLocked)
	require.ErrorContains(t, err, fmt.Sprintf("process %d", os.Getpid()))
	held, ok := errors.AsType[*log.LockedError](err)
	require.True(t, ok)
	require.Equal(t, dir, held.Dir)

	other, err := samsa.Open(ctx, samsa.Config{Dir: filepath.Join(dir, "..", "other")})
	require.NoError(t, err, "another directory is not locked")
	require.NoError(t, first.Ready(ctx), "the first broker is unaffected")
	require.NoError(t, other.Close())
	require.NoError(t, first.Close())
	again, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err)
	require.NoError(t, again.Ready(ctx))
	require.NoError(t, again.Shutdown(ctx))
	again, err = samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err, "Shutdown also releases the lock")
	require.NoError(t, again.Close())
}

func TestFailedOpenReleasesDirectoryLock(t *testing.T) {
	ctx, dir := testContext(t), tempDirOnDisk(t)
	network := transport.NewNetwork()
	taken, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network})
	require.NoError(t, err)
	_, err = samsa.Open(ctx, samsa.Config{Dir: dir, Addr: "a", Transport: network})
	require.ErrorContains(t, err, "open broker 1")
	require.NotErrorIs(t, err, samsa.ErrLocked)
	require.NoError(t, taken.Close())

	_, err = samsa.Open(ctx, samsa.Config{Dir: dir, ID: 2})
	require.ErrorContains(t, err, "is broker 1's, not broker 2's")

	state := filepath.Join(dir, "__cluster", "quorum-state") // not written until a quorum exists
	require.NoError(t, os.WriteFile(state, []byte("no state at all"), 0o600))
	_, err = samsa.Open(ctx, samsa.Config{Dir: dir})
	require.ErrorIs(t, err, samsa.ErrCorrupt)
	require.NoError(t, os.Remove(state))

	broker, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err)
	require.NoError(t, broker.Close())
}

func TestKilledBrokerReleasesDirectoryLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, dir := testContext(t), tempDirOnDisk(t)
		cluster, err := samsatest.New(ctx, samsatest.Config{Dir: dir})
		require.NoError(t, err)
		for _, id := range cluster.Brokers() {
			_, err := samsa.Open(ctx, samsa.Config{ID: id, Dir: filepath.Join(dir, fmt.Sprint(id))})
			require.ErrorIs(t, err, samsa.ErrLocked)
			end := cluster.Kill
			if id == 2 {
				end = cluster.PowerFail
			}
			require.NoError(t, end(id))
			unlock, err := log.LockDir(log.OS(), filepath.Join(dir, fmt.Sprint(id)))
			require.NoError(t, err)
			require.ErrorIs(t, cluster.Restart(ctx, id), samsa.ErrLocked)
			require.NoError(t, unlock())
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.Broker(id).Ready(ctx))
		}
		require.NoError(t, cluster.Close())
	})
}
