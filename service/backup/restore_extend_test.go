package backup_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
)

// archiveOutage makes a complete point in another cluster, in which the group mail has handled one order. It
// then takes the topic cache offline, runs work, stores a partial point after a time, and loses the cluster.
func (f *fixture) archiveOutage(after time.Duration, work func(c *fixture)) {
	c := f.newCluster(3)
	c.create(samsa.TopicConfig{Name: "cache", Replicas: 1}, samsa.TopicConfig{Name: "orders"})
	c.send("orders", 0, "old")
	c.send("cache", 0, "cached")
	c.handleFor(5*time.Second, "orders", succeed)
	c.once()
	leader, err := c.cluster.Leader(f.ctx, "cache", 0)
	require.NoError(f, err)
	require.NoError(f, c.cluster.Kill(leader))
	time.Sleep(10 * time.Second)
	work(c)
	c.storePartialPoint()
	time.Sleep(after)
	c.send("orders", 0, "last")
	c.storePartialPoint()
	require.NoError(f, c.cluster.Close())
}

func succeed(string) error { return nil }

func (f *fixture) storePartialPoint() {
	_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{})
	require.ErrorContains(f, err, "cache/0")
}

func TestRecoverAddsRecordsOfPartialPointsAndRepeatsTheirWork(t *testing.T) {
	run(t, func(f *fixture) {
		f.archiveOutage(time.Minute, func(c *fixture) {
			c.create(samsa.TopicConfig{Name: "young", Replicas: 2})
			c.send("young", 0, "y")
			require.NoError(f, c.client.Group("stats").Commit(f.ctx, position("young", 0, 1, "")))
			c.send("orders", 0, "a=done", "b=dead", "c=retried")
			results := map[string]error{"b=dead": handle.Permanent(errors.New("no")), "c=retried": errors.New("busy")}
			require.Len(f, c.handleFor(20*time.Second, "orders", func(v string) error { return results[v] }), 3)
		})
		drill := f.newCluster(1).restore(backup.RestoreConfig{Topics: []string{"orders"}})
		require.Equal(f, []backup.LostRange{{Topic: "orders", From: 1, To: 5}}, drill.Lost)

		require.Empty(f, f.recover().Lost)
		require.Equal(f, 1, f.logs.count("records of partial points restored"))
		require.Equal(f, []string{"0:cached"}, f.contents("cache", 0))
		require.Equal(f, []string{"0:y"}, f.contents("young", 0))
		require.Equal(f, []string{"young/0@0"}, f.positions("stats"))
		require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0), "the adoption is complete")
		require.Equal(f, []string{"a=done@1", "b=dead@2", "c=retried@3", "last@4"}, f.handleFor(4*time.Minute, "orders", succeed))
		letters, _ := f.deadLetters()
		require.Empty(f, letters)
		f.once()
		f.verify()
	})
}

// interruptRecoverAtAdoption leaves an unfinished restore, which has adopted the archive if failure is nil.
func (f *fixture) interruptRecoverAtAdoption(failure error) {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.store.intercept(func(op, name string) error {
		if op != "create" || !strings.HasPrefix(name, "points/") {
			return nil
		}
		cancel()
		return failure
	})
	_, err := backup.Recover(ctx, f.client, f.store)
	require.ErrorIs(f, err, context.Canceled)
	f.store.intercept(nil)
}

func TestInterruptedRecoverKeepsRecordsOfPartialPoints(t *testing.T) {
	for _, failure := range []error{errors.New("before the adoption"), nil} {
		run(t, func(f *fixture) {
			f.archiveOutage(time.Second, func(*fixture) {})
			f.interruptRecoverAtAdoption(failure)
			f.recover()
			require.Equal(f, []string{"0:old", "1:last"}, f.contents("orders", 0))
			require.Equal(f, []string{"0:old", "1:last"}, f.archived(0, "orders", 0))
		})
	}
}

func TestRecoverRefusesToOmitRecordsOfALongOutage(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for want, work := range map[string]func(*fixture){
		"a part of a transaction": func(c *fixture) { c.begin("new", "orders")(true) },
		`group "late" has begun`: func(c *fixture) {
			require.NoError(c, c.client.Group("late").Commit(c.ctx, position("orders", 0, 1, "")))
		},
		`"orders" has deleted records`: func(c *fixture) { // the commit stays at the first of them
			c.handleBehindWaitingJob()
			c.deleteOrdersBefore(3)
		},
		`that group "mail" would have to read again`: func(c *fixture) {
			c.send("orders", 0, "deleted")
			c.handleFor(5*time.Second, "orders", succeed)
			_, err := c.client.Topic("orders").Partition(0).DeleteBefore(c.ctx, 2)
			require.NoError(c, err)
		},
	} {
		run(t, func(f *fixture) {
			f.archiveOutage(time.Minute, work)
			_, err := backup.Recover(f.ctx, f.client, f.store)
			require.ErrorIs(f, err, backup.ErrIncomplete)
			require.ErrorContains(f, err, want)
			require.Empty(f, unexported.KnownTopics(f.client))
		})
	}
}

func TestRecoverReportsOmittedTransactionsOfAShortOutage(t *testing.T) {
	run(t, func(f *fixture) {
		f.archiveOutage(time.Second, func(c *fixture) { c.begin("new", "orders")(true) })
		require.Equal(f, []backup.LostRange{{Topic: "orders", From: 1, To: 4}}, f.recover().Lost)
		require.Equal(f, []string{"0:old"}, f.contents("orders", 0))
		require.Equal(f, 1, f.logs.count("records of partial points not restored"))
	})
}

func TestContinuedRecoverReportsOmittedRecords(t *testing.T) {
	for _, failure := range []error{errors.New("before the adoption"), nil} {
		run(t, func(f *fixture) {
			f.archiveOutage(time.Second, func(c *fixture) { c.begin("new", "orders")(true) })
			f.interruptRecoverAtAdoption(failure)
			require.Equal(f, []backup.LostRange{{Topic: "orders", From: 1, To: 4}}, f.recover().Lost)
		})
	}
}
