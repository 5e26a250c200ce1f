package backup_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

const missedWarning = "records deleted before their backup"

func (f *fixture) deleteOrdersBefore(offset samsa.Offset) {
	_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, offset)
	require.NoError(f, err)
}

// handleBehindWaitingJob sends an order that fails, and one that succeeds. The first moves to the wait topic.
func (f *fixture) handleBehindWaitingJob() {
	f.send("orders", 0, "a=waiting", "b=done")
	f.handleFor(time.Minute, "orders", func(v string) error { return map[string]error{"a=waiting": errors.New("busy")}[v] })
}

func TestMissedRecordsAreReportedUnlessAllGroupsHaveFinishedThem(t *testing.T) {
	for name, c := range map[string]struct {
		commits  map[string]samsa.Offset
		warnings int
	}{
		"no group":        {nil, 1},
		"all finished":    {map[string]samsa.Offset{"audit": 2, "mail": 3}, 0},
		"first is behind": {map[string]samsa.Offset{"audit": 1, "mail": 3}, 1},
		"last is behind":  {map[string]samsa.Offset{"audit": 3, "mail": 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.create(samsa.TopicConfig{Name: "orders"})
				f.once()
				f.send("orders", 0, "a")
				f.send("orders", 0, "b")
				f.send("orders", 0, "c")
				for group, offset := range c.commits {
					require.NoError(f, f.client.Group(group).Commit(f.ctx, position("orders", 0, offset, "")))
				}
				f.deleteOrdersBefore(2)
				f.once()
				require.Equal(f, c.warnings, f.logs.count(missedWarning))
			})
		})
	}
}

func TestMissedJobIsReportedOnlyWithoutItsWaitTopic(t *testing.T) {
	for hasCopy, warnings := range map[bool]int{true: 0, false: 1} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "orders"})
			f.once()
			f.handleBehindWaitingJob()
			f.deleteOrdersBefore(2)
			if !hasCopy {
				require.NoError(f, f.client.DeleteTopic(f.ctx, topics.WaitTopic("mail", "orders")))
			}
			f.once()
			require.Equal(f, warnings, f.logs.count(missedWarning))
		})
	}
}

// The commit stays at the waiting job, below the log start, while the deletion overtakes the cut.
func TestCutIsRepeatedIfADeletionPassesTheRecordsBehindAWaitingJob(t *testing.T) {
	run(t, func(f *fixture) {
		var overtake atomic.Bool
		writer := f.dialWriter(samsa.Config{}, func(req transport.Frame) {
			if req.Kind == protocol.Read.Kind && overtake.Swap(false) {
				f.handleFor(5*time.Second, "orders", func(string) error { return handle.Permanent(errors.New("no")) })
				f.deleteOrdersBefore(3)
			}
		})
		f.create(samsa.TopicConfig{Name: "orders"})
		f.handleBehindWaitingJob()
		f.deleteOrdersBefore(2)
		f.once()
		f.send("orders", 0, "c=dead")
		overtake.Store(true)
		_, err := backup.Once(f.ctx, writer, f.store, backup.Config{Logger: f.logger()})
		require.NoError(f, err)
		require.Zero(f, f.logs.count(missedWarning))

		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{})
		_, dead := g.deadLetters()
		require.Equal(f, []string{"c=dead"}, dead)
		require.Equal(f, []string{"a=waiting@0"}, g.handleFor(4*time.Minute, "orders", succeed))
	})
}
