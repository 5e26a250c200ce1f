package backup_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
)

// keepCommitting commits transactions to the topics a and b, and groups' positions, until stop is called.
// That returns the number of transactions and the duration of the longest.
func (f *fixture) keepCommitting() (stop func() (int, time.Duration)) {
	ctx, cancel := context.WithCancel(f.ctx)
	var working sync.WaitGroup
	var took [4][]time.Duration
	for i := range took {
		t, err := f.client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(f, err)
		require.NoError(f, t.Init(f.ctx))
		pause := time.Duration(50+37*i) * time.Millisecond
		working.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				began := time.Now()
				assert.NoError(f, t.Do(f.ctx, func(tx *samsa.Tx) error {
					_ = tx.Send(samsa.Record{Topic: "a"}) // the commit repeats the error
					return tx.Send(samsa.Record{Topic: "b"})
				}))
				took[i] = append(took[i], time.Since(began))
			}
			assert.NoError(f, t.Close())
		})
		working.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				assert.NoError(f, f.client.Group(fmt.Sprint("busy", i)).Commit(f.ctx, position("input", 0, 0, "")))
			}
		})
	}
	return func() (int, time.Duration) {
		cancel()
		working.Wait()
		all := slices.Concat(took[:]...)
		return len(all), slices.Max(all)
	}
}

func TestSlowClusterGetsCompletePointsUnderTransactions(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		fsync, link, interval time.Duration
		groups                int
	}{
		"slow disks":     {fsync: 400 * ms},
		"slow links":     {link: 80 * ms},
		"many groups":    {link: 80 * ms, groups: 500},
		"short interval": {link: 80 * ms, interval: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f = f.newCluster(3)
				f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "b"}, samsa.TopicConfig{Name: "input", Partitions: 2})
				for i := range c.groups {
					require.NoError(f, f.client.Group(fmt.Sprint("g", i)).Commit(f.ctx, position("input", 0, 0, "")))
				}
				writer := *f
				var err error
				writer.client, err = f.cluster.Dial(f.ctx)
				require.NoError(f, err)
				slowDown := func(fsync, link time.Duration) {
					for _, id := range f.cluster.Brokers() {
						f.cluster.Disk(id).Delay(fsync)
						for other := range id {
							f.cluster.Delay(id, other, link)
							f.cluster.Delay(other, id, link)
						}
					}
				}
				stopCommitting := f.keepCommitting()
				time.Sleep(120 * ms)
				slowDown(c.fsync, c.link)
				stop := writer.start(backup.Config{Interval: c.interval})
				time.Sleep(40 * time.Second)
				points := f.points()
				count, longest := stopCommitting()
				slowDown(0, 0)
				require.NoError(f, stop())
				f.Logf("%d points, %d transactions, the longest took %v", len(points), count, longest)
				require.GreaterOrEqual(f, len(points), 2)
				for _, p := range points {
					require.False(f, p.Partial, "point %v", p)
					require.Len(f, f.archived(p.Number, "a", 0), len(f.archived(p.Number, "b", 0)))
				}
				require.Less(f, longest, 12*time.Second)
			})
		})
	}
}

func TestRenewedHoldEndsAfterItsLastRenewalOrAtItsLimit(t *testing.T) {
	for renewals, want := range map[int]time.Duration{4: 4*700*time.Millisecond + txn.MaxHold, 14: txn.MaxRenewedHold} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "a"})
			commit, began, took := f.begin("delayed", "a"), time.Now(), make(chan time.Duration, 1)
			f.askCoordinators(1, true)
			go func() { commit(true); took <- time.Since(began) }()
			for range renewals {
				time.Sleep(700 * time.Millisecond)
				f.askCoordinators(1, true)
			}
			require.Equal(f, want, <-took)
		})
	}
}
