package backup_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport"
)

// begin opens a transaction with one record in partition 0 of each topic. end commits or aborts it.
func (f *fixture) begin(value string, topics ...string) (end func(commit bool)) {
	f.Helper()
	t, err := f.client.NewTransactor(samsa.TransactorConfig{Timeout: 15 * time.Minute})
	require.NoError(f, err)
	errAbort := errors.New("abort")
	sent, verdict, done := make(chan error), make(chan error), make(chan error)
	go func() {
		done <- t.Do(f.ctx, func(tx *samsa.Tx) error {
			for _, topic := range topics {
				_ = tx.Send(samsa.Record{Topic: topic, Key: []byte(value[:1]), Value: []byte(value)}) // Flush repeats the error
			}
			sent <- tx.Flush()
			return <-verdict
		})
	}()
	require.NoError(f, <-sent)
	return func(commit bool) {
		want := errAbort
		if commit {
			want = nil
		}
		verdict <- want
		require.ErrorIs(f, <-done, want)
		require.NoError(f, t.Close())
	}
}

func TestPointHasCommittedTransactionsBehindAnOpenOne(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "b"})
		f.begin("aborted early", "a")(false)
		endOpen := f.begin("open", "a", "b")
		f.begin("committed", "a", "b")(true)
		f.begin("aborted late", "a")(false)
		f.send("a", 0, "plain")
		first := f.once()
		require.False(f, first.Partial)
		require.False(f, f.archiveContains("aborted") || f.archiveContains("open"))

		restored := f.newCluster(1)
		restored.restore(backup.RestoreConfig{Gap: backup.NoGap})
		require.Equal(f, []string{"3:committed", "7:plain"}, restored.contents("a", 0))
		require.Equal(f, []string{"1:committed"}, restored.contents("b", 0))
		require.EqualValues(f, 3, restored.end("b", 0).Offset)

		endOpen(true)
		f.once()
		require.Equal(f, []string{"2:open", "3:committed", "7:plain"}, f.archived(0, "a", 0))
		require.Equal(f, []string{"3:committed", "7:plain"}, f.archived(first.Number, "a", 0))
		_, err := backup.Verify(f.ctx, f.store, backup.VerifyConfig{Deep: true})
		require.NoError(f, err)

		const versionPos = 5
		require.EqualValues(f, 2, f.readObject(f.objects("points")[0])[versionPos])
		require.EqualValues(f, 1, f.readObject(f.objects("points")[1])[versionPos])
	})
}

func TestLongTransactionCausesNoRepeatedCopies(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "a"})
		endLong := f.begin("long", "a")
		f.send("a", 0, "first")
		stop := f.start(backup.Config{Interval: time.Second})
		time.Sleep(1500 * time.Millisecond)
		writes := f.store.written()
		time.Sleep(3 * time.Second)
		require.Equal(f, writes, f.store.written())

		endShort := f.begin("short", "a")
		f.send("a", 0, "second")
		time.Sleep(time.Second)
		require.Equal(f, []string{"1:first", "3:second"}, f.archived(0, "a", 0))
		endShort(true)
		time.Sleep(time.Second)
		require.Equal(f, []string{"1:first", "2:short", "3:second"}, f.archived(0, "a", 0))
		copies := 0
		for _, name := range f.objects("data") {
			copies += strings.Count(string(f.readObject(name)), "first")
		}
		require.Equal(f, 1, copies)

		endLong(false)
		require.NoError(f, stop())
		require.Equal(f, []string{"1:first", "2:short", "3:second"}, f.archived(0, "a", 0))
	})
}

func TestMarkersInCompactedTopicDoNotMakePointPartial(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "table", Compact: true})
		f.begin("k0", "a", "table")(true)
		// The copy of the first topic lets the table grow past each cut.
		_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Progress: func(backup.Progress) { f.begin("k1", "a", "table")(true) }})
		require.NoError(f, err)
		require.Equal(f, []string{"0:k0"}, f.archived(0, "table", 0))
	})
}

func TestCompactionAfterCutDoesNotTearTransaction(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "table", Compact: true})
		f.send("a", 0, "plain")
		end := f.begin("both", "a", "table")
		commitAndCompact := sync.OnceFunc(func() {
			end(true)
			r := unexported.Router(f.cluster.Broker(1).Client())
			table, _ := r.View.Topic("table")
			require.NoError(f, r.CompactLocally(f.ctx, partition.ID{Topic: table.ID}, 2, 0))
		})
		_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Progress: func(backup.Progress) { commitAndCompact() }})
		require.NoError(f, err)
		require.Equal(f, []string{"0:plain", "1:both"}, f.archived(0, "a", 0))
		require.Equal(f, []string{"0:both"}, f.archived(0, "table", 0))
	})
}

// askCoordinators sends a txn.HoldRequest to all partitions of the offsets topic.
func (f *fixture) askCoordinators(sender uint64, hold bool) (all []txn.HoldResponse) {
	r := unexported.Router(f.client)
	require.NoError(f, r.Sync(f.ctx))
	t, _ := r.View.Topic(topics.Offsets)
	for p := range t.Partitions {
		resp, err := r.Backups().HoldCommits(f.ctx, partition.ID{Topic: t.ID, Partition: partition.PartitionID(p)}, sender, hold)
		require.NoError(f, err)
		all = append(all, resp)
	}
	return all
}

func TestHoldDelaysCommitsUntilItsLastReleaseOrOneSecond(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "a"})
		commit, abort := f.begin("committed", "a"), f.begin("aborted", "a")
		began, before := time.Now(), f.askCoordinators(1, true)
		abort(false)
		require.Zero(f, time.Since(began))
		var committed atomic.Bool
		go func() { commit(true); committed.Store(true) }()
		f.askCoordinators(2, true)
		require.Equal(f, before, f.askCoordinators(1, false))
		synctest.Wait()
		require.False(f, committed.Load())
		require.Equal(f, before, f.askCoordinators(2, false))
		synctest.Wait()
		require.True(f, committed.Load())

		commit = f.begin("committed", "a")
		began, before = time.Now(), f.askCoordinators(1, true)
		time.Sleep(txn.MaxHold / 2)
		f.askCoordinators(2, true) // neither sender returns
		commit(true)
		require.Equal(f, txn.MaxHold, time.Since(began))
		require.NotEqual(f, before, f.askCoordinators(1, false))

		before = f.askCoordinators(1, true)
		require.NoError(f, f.cluster.Kill(1))
		require.NoError(f, f.cluster.Restart(f.ctx, 1))
		for i, after := range f.askCoordinators(1, false) {
			require.NotEqual(f, before[i], after, "a new coordinator knows nothing of the hold")
		}
	})
}

func TestOfflinePartitionDoesNotKeepDelayingCommits(t *testing.T) {
	run(t, func(f *fixture) {
		f = f.newCluster(3)
		f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "offline", Replicas: 1})
		f.begin("first", "a")(true)
		stop := f.start(backup.Config{Interval: time.Second})
		time.Sleep(time.Second)
		leader, err := f.cluster.Leader(f.ctx, "offline", 0)
		require.NoError(f, err)
		require.NoError(f, f.cluster.Kill(leader))
		time.Sleep(15 * time.Second)
		for range 8 { // for longer than a cut waits for a leader
			commit := f.begin("during", "a")
			began := time.Now()
			commit(true)
			require.Less(f, time.Since(began), txn.MaxHold/4)
			time.Sleep(txn.MaxHold / 2)
		}
		require.NoError(f, f.cluster.Restart(f.ctx, leader))
		time.Sleep(5 * time.Second)
		require.NoError(f, stop())
		require.Len(f, f.archived(0, "a", 0), 9)
	})
}

// A dialedWriter is the transport of a backup's client, whose requests a test can intercept.
type dialedWriter struct {
	*transport.Network
	before func(transport.Frame)
}

func (d *dialedWriter) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := d.Network.Join(addr, h)
	return interceptedNode{n, d}, err
}

type interceptedNode struct {
	transport.Node
	d *dialedWriter
}

func (n interceptedNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	n.d.before(req)
	return n.Node.Call(ctx, to, req)
}

// dialWriter replaces the fixture's cluster by one broker, and returns a client of it.
func (f *fixture) dialWriter(cfg samsa.Config, before func(transport.Frame)) *samsa.Client {
	network := transport.NewNetwork()
	cfg.FS, cfg.Addr, cfg.Transport = log.NewMemFS(), "broker", network
	broker, err := samsa.Open(f.ctx, cfg)
	require.NoError(f, err)
	client, err := samsa.Dial(f.ctx, samsa.DialConfig{Addrs: []string{"broker"}, Transport: &dialedWriter{network, before}})
	require.NoError(f, err)
	f.Cleanup(func() { require.NoError(f, errors.Join(client.Close(), broker.Close())) })
	f.client = broker.Client()
	return client
}

func TestPointIsPartialIfCommitsOverlapEachCut(t *testing.T) {
	for want, mayHold := range map[string]bool{"took over 1s": true, "allow OpOperate": false} {
		run(t, func(f *fixture) {
			var busy, restricted atomic.Bool
			writer := f.dialWriter(samsa.Config{Authorize: func(r samsa.Request) error {
				if r.Operation == samsa.OpOperate && restricted.Load() {
					return samsa.ErrDenied
				}
				return nil
			}}, func(req transport.Frame) {
				if r, _ := wire.Decode[partition.InfoRequest](req.Head); req.Kind == protocol.PartitionInfo.Kind && !r.Size && busy.Load() {
					f.begin("overlapping", "a")(true)
				}
			})
			f.create(samsa.TopicConfig{Name: "a"})
			restricted.Store(!mayHold)
			busy.Store(true)
			_, err := backup.Once(f.ctx, writer, f.store, backup.Config{})
			require.ErrorContains(f, err, want)
			busy.Store(false)
			p, err := backup.Once(f.ctx, writer, f.store, backup.Config{})
			require.NoError(f, err)
			require.Equal(f, []any{uint64(2), false}, []any{p.Number, p.Partial})
		})
	}
}

func TestClusterWithoutTransactionsGetsNoHold(t *testing.T) {
	run(t, func(f *fixture) {
		var holds atomic.Int32
		writer := f.dialWriter(samsa.Config{}, func(req transport.Frame) {
			if r, _ := wire.Decode[txn.HoldRequest](req.Head); req.Kind == protocol.HoldCommits.Kind && r.Hold {
				holds.Add(1)
			}
		})
		f.create(samsa.TopicConfig{Name: "a"})
		require.NoError(f, f.client.Group("g").Commit(f.ctx, position("a", 0, 0, "")))
		_, err := backup.Once(f.ctx, writer, f.store, backup.Config{})
		require.NoError(f, err)
		require.Zero(f, holds.Load())

		f.begin("first", "a")(true)
		_, err = backup.Once(f.ctx, writer, f.store, backup.Config{})
		require.NoError(f, err)
		require.NotZero(f, holds.Load())
	})
}
