package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// publishWithoutRetiring leaves the state of a relay that has died right after its commit.
func (f *fixture) publishWithoutRetiring(specs ...string) {
	f.exec("CREATE TRIGGER keep BEFORE UPDATE OF outbox ON samsa_outbox BEGIN SELECT RAISE(ABORT, 'kept'); END")
	f.add(specs...)
	failures := strings.Count(f.log.String(), "kept")
	stop := f.relay(f.outbox)
	f.await("the failure", func() bool { return strings.Count(f.log.String(), "kept") > failures })
	stop()
	f.exec("DROP TRIGGER keep")
}

func TestRelayRetiresRowsThatItsPredecessorPublished(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"at once":          func(*fixture) {},
		"after compaction": func(f *fixture) { f.cluster.RunCleanup(f, f.outbox.receiptTopic(), 30*24*time.Hour) },
		"behind other receipts": func(f *fixture) {
			other := f.newOutbox(virtualDB(f), f.client)
			f.relay(other)
			for range 50 {
				require.NoError(f, f.begin(other, records("mail k m")...).Commit())
				f.awaitBacklog(other, 0)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
				f.publishWithoutRetiring("orders k a", "orders k b")
				meanwhile(f)
				f.add("orders k c")
				f.relay(f.outbox)
				f.awaitBacklog(f.outbox, 0)
				require.Equal(f, "a b c", f.values("orders"))
			})
		})
	}
}

// The receipt lies beyond the stable offset, so it cannot be read yet.
func TestTakeoverWaitsForUnrelatedTransaction(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		stop := f.relay(f.outbox)
		f.add("orders k a")
		f.awaitBacklog(f.outbox, 0)
		other, err := f.client.NewTransactor(samsa.TransactorConfig{Timeout: 10 * time.Minute})
		require.NoError(f, err)
		require.NoError(f, other.Do(f.ctx, func(tx *samsa.Tx) error {
			require.NoError(f, errors.Join(tx.Send(samsa.Record{Topic: f.outbox.receiptTopic(), Key: []byte("other")}), tx.Flush()))
			f.exec("CREATE TRIGGER keep BEFORE UPDATE OF outbox ON samsa_outbox BEGIN SELECT RAISE(ABORT, 'kept'); END")
			f.add("orders k b")
			f.await("the failure", func() bool { return strings.Contains(f.log.String(), "kept") })
			stop()
			f.exec("DROP TRIGGER keep")
			f.relay(f.outbox)
			time.Sleep(2 * time.Minute)
			return nil
		}))
		f.awaitBacklog(f.outbox, 0)
		require.Equal(f, "a b", f.values("orders"))
	})
}

// A restored database gives the IDs in the latest receipt to new rows.
func TestReceiptSparesNewRowsWithReusedIDs(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		f.publishWithoutRetiring("orders k a")
		f.exec("DELETE FROM samsa_outbox")
		f.add("orders k b")
		var id int
		require.NoError(f, f.db.QueryRowContext(f.ctx, "SELECT id FROM samsa_outbox").Scan(&id))
		require.Equal(f, 1, id)
		f.relay(f.outbox)
		f.awaitBacklog(f.outbox, 0)
		require.Equal(f, "a b", f.values("orders"))
	})
}

func TestRelayContinuesOnClusterWithoutItsState(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		f.relay(f.outbox)
		f.add("orders k a")
		f.awaitBacklog(f.outbox, 0)
		require.NoError(f, f.client.DeleteTopic(f.ctx, f.outbox.receiptTopic()))
		f.add("orders k b")
		f.awaitBacklog(f.outbox, 0)
		require.Equal(f, "a b", f.values("orders"))
	})
}

func TestRelayRefusesReceiptTopicThatExpires(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "shop.outbox-receipts"}}}, func(f *fixture) {
		f.add("orders k a")
		f.relay(f.outbox)
		f.await("the warning", func() bool { return strings.Contains(f.log.String(), "must have one partition, and Compact") })
		require.Empty(f, f.values("orders"))
	})
}

func TestReceiptTopicTakesHighestMinISR(t *testing.T) {
	for name, c := range map[string]struct {
		existing       int // the MinISR of a receipt topic that was created in advance
		batches        [][]string
		want, warnings int
	}{
		"one topic":            {0, [][]string{{"loose k a"}}, 1, 0},
		"two topics":           {0, [][]string{{"loose k a", "orders k a"}}, 2, 0},
		"stricter topic later": {0, [][]string{{"loose k a"}, {"orders k a"}, {"mail k a"}}, 1, 1},
		"stricter receipts":    {2, [][]string{{"loose k a"}, {"loose k b"}}, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{{Name: "loose", MinISR: 1}}}
			if c.existing > 0 {
				cfg.Topics = append(cfg.Topics, samsa.TopicConfig{Name: "shop.outbox-receipts", Compact: true, MinISR: c.existing})
			}
			inVirtualTime(t, cfg, func(f *fixture) {
				f.relay(f.outbox)
				time.Sleep(time.Second)
				for _, batch := range c.batches {
					f.publish(batch...)
				}
				info, err := f.client.Topic(f.outbox.receiptTopic()).Info(f.ctx)
				require.NoError(f, err)
				require.Equal(f, c.want, info.Config.MinISR)
				require.Equal(f, c.warnings, strings.Count(f.log.String(), "MinISR of the outbox's receipts"), &f.log)
			})
		})
	}
}

// byDigit panics unless the key is one digit, which the keys of the receipt topic are not.
type byDigit struct{}

func (byDigit) Partition(key []byte, partitions int) (samsa.PartitionID, bool) {
	if len(key) != 1 {
		panic("not a digit")
	}
	return samsa.PartitionID(int(key[0]) % partitions), true
}

func TestPanicOfPartitionerHoldsBackOnlyItsKey(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "wide", Partitions: 2}}}, func(f *fixture) {
		o, err := New(f.db, Config{Name: "shop", Client: f.client, Logger: f.outbox.cfg.Logger, Producer: samsa.ProducerConfig{Partitioner: byDigit{}}})
		require.NoError(f, err)
		tx := f.begin(o)
		require.ErrorContains(f, o.Add(f.ctx, tx, records("wide bad x")...), "not a digit")
		require.NoError(f, tx.Rollback())

		f.add("wide bad x", "wide 1 a")
		f.relay(o)
		f.awaitBacklog(o, 1)
		require.Equal(f, "a", f.values("wide"))
		require.Regexp(f, "holds_back=key.*not a digit", f.log.String())
	})
}

func TestRecordInWrongPartitionOfKeyHistoryHoldsBackOnlyItsKey(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "events", Partitions: 2, KeyHistory: true}}}, func(f *fixture) {
		o, err := New(f.db, Config{Name: "shop", Client: f.client, Logger: f.outbox.cfg.Logger, Producer: samsa.ProducerConfig{Partitioner: samsa.Manual}})
		require.NoError(f, err)
		keyOf := make(map[samsa.PartitionID]string)
		for key := 'a'; len(keyOf) < 2; key++ {
			p, _ := samsa.Murmur2.Partition([]byte(string(key)), 2)
			keyOf[p] = string(key)
		}
		misplaced, valid := "events "+keyOf[1]+" x", "events "+keyOf[0]+" a"
		tx := f.begin(o)
		require.ErrorIs(f, o.Add(f.ctx, tx, samsa.Record{Topic: "events"}), samsa.ErrMissingKey)
		require.ErrorContains(f, o.Add(f.ctx, tx, records(misplaced)...), "use the default partitioner")
		require.NoError(f, tx.Rollback())

		f.add(misplaced, valid)
		f.relay(o)
		f.awaitBacklog(o, 1)
		require.Equal(f, "a", f.values("events"))
		require.Regexp(f, "holds_back=key.*KeyHistory", f.log.String())
	})
}

func (f *fixture) takeovers() int { return strings.Count(f.log.String(), "relay is active") }

func TestOneRelayWorksWhileOthersStandBy(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		stop := f.relay(f.outbox)
		time.Sleep(time.Second)
		f.relay(f.newOutbox(f.db, f.dial()))
		f.relay(f.newOutbox(f.db, f.dial()))
		f.add("orders k a")
		time.Sleep(time.Minute)
		require.Equal(f, 1, f.takeovers())

		stop()
		f.add("orders k b")
		time.Sleep(defaultLease/renewalsPerLease + 100*time.Millisecond)
		require.Equal(f, "a b", f.values("orders"), "a released lease need not expire")
		time.Sleep(time.Minute)
		require.Equal(f, 2, f.takeovers())
	})
}

func TestZombieRelayRepeatsNothing(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		zombie := &relay{Outbox: f.outbox, lease: newLease(f.outbox), limit: maxBatchRows}
		var err error
		zombie.instance, err = zombie.lease.acquire(f.ctx)
		require.NoError(f, err)
		wakeUp := func() error {
			zombie.transactor, err = zombie.newTransactor()
			return errors.Join(err, zombie.takeOver(f.ctx))
		}
		require.NoError(f, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: f.outbox.receiptTopic(), Compact: true}))
		require.NoError(f, wakeUp())
		f.add("orders k a")
		rows, err := zombie.selectRows(f.ctx, maxBatchRows, &zombie.held)
		require.NoError(f, err)

		began := time.Now()
		f.relay(f.newOutbox(f.db, f.dial()))
		f.awaitBacklog(f.outbox, 0)
		require.InDelta(f, defaultLease.Seconds(), time.Since(began).Seconds(), 1.1)
		require.ErrorIs(f, zombie.publish(f.ctx, rows), errLeaseLost)
		require.ErrorIs(f, zombie.commit(f.ctx, records("orders k a"), position{}), samsa.ErrFenced) // as if paused after its plan
		require.ErrorIs(f, zombie.lease.keep(f.ctx), errLeaseLost)

		require.ErrorIs(f, wakeUp(), errLeaseLost) // as if it had been paused before its takeover, which now fences the holder
		f.add("orders k b")
		f.awaitBacklog(f.outbox, 0)
		require.Equal(f, "a b", f.values("orders"))
	})
}

func TestRelayThatCannotReachClusterMakesWay(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		unreachable := samsatest.Setup(f, "orders")
		client, err := unreachable.Dial(f.ctx)
		require.NoError(f, err)
		f.Cleanup(func() { _ = client.Close() })
		f.relay(f.newOutbox(f.db, client))
		time.Sleep(time.Second)
		f.relay(f.outbox)
		require.NoError(f, unreachable.Kill(1))
		f.add("orders k a")
		time.Sleep(20 * time.Second)
		require.Equal(f, "a", f.values("orders"))
	})
}

func TestOutboxesOfTwoDatabasesMayShareAName(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		other := f.newOutbox(virtualDB(f), f.client)
		f.relay(f.outbox)
		f.relay(other)
		for range 3 {
			f.add("orders k a")
			require.NoError(f, f.begin(other, records("mail k m")...).Commit())
			time.Sleep(time.Second)
		}
		require.Equal(f, "a a a m m m", f.values("orders")+" "+f.values("mail"))
		require.Equal(f, 2, f.takeovers())
	})
}

func TestRelayPollsSoonAfterAdd(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		f.relay(f.outbox)
		for o, limit := range map[*Outbox]time.Duration{f.outbox: 10 * time.Millisecond, f.newOutbox(f.db, nil): defaultPollInterval} {
			time.Sleep(3*time.Second + 17*time.Millisecond)
			began := time.Now()
			require.NoError(f, f.begin(o, records("orders k a")...).Commit())
			f.awaitBacklog(o, 0)
			require.LessOrEqual(f, time.Since(began), limit+5*time.Millisecond)
		}
	})
}

func TestUnpublishableRowHoldsBackOnlyItsKey(t *testing.T) {
	old := time.Now().AddDate(-100, 0, 0)
	for name, bad := range map[string]samsa.Record{
		"too large":             {Topic: "recent", Key: []byte("bad"), Value: make([]byte, 2<<20)},
		"refused by the leader": {Topic: "recent", Key: []byte("bad"), Time: old},
		"damaged":               {Topic: "recent", Key: []byte("bad")},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "recent", MaxTimestampAge: time.Hour}}}, func(f *fixture) {
				f.add("recent bad 1", "recent good 2")
				require.NoError(f, f.begin(f.newOutbox(f.db, nil), bad).Commit())
				if name == "damaged" {
					f.exec("UPDATE samsa_outbox SET record = x'00' WHERE id = 3")
				}
				f.add("recent bad 4", "recent good 3", "orders bad o")
				f.relay(f.outbox)
				time.Sleep(holdDuration + 10*time.Second)
				require.Equal(f, "1 2 3 o", f.values("recent")+" "+f.values("orders"))
				require.Equal(f, 2, strings.Count(f.log.String(), `level=ERROR msg="outbox row cannot be published" outbox=shop id=3 topic=recent holds_back=key`), &f.log)

				f.exec("DELETE FROM samsa_outbox WHERE id = 3")
				f.awaitBacklog(f.outbox, 0)
				require.Equal(f, "1 2 3 4", f.values("recent"))
			})
		})
	}
}

func TestUnwritableTopicHoldsBackOnlyItsRows(t *testing.T) {
	var denied atomic.Bool
	authorize := func(r samsa.Request) error {
		if denied.Load() && r.Operation == samsa.OpWrite && r.Topic == "mail" {
			return context.Canceled
		}
		return nil
	}
	inVirtualTime(t, samsatest.Config{Broker: samsa.Config{Authorize: authorize}}, func(f *fixture) {
		denied.Store(true)
		var specs []string
		for i := range maxBatchRows + 1 {
			specs = append(specs, fmt.Sprint("later ", i, " x"))
		}
		require.NoError(f, f.begin(f.newOutbox(f.db, nil), records(specs...)...).Commit())
		f.add("mail k 1", "orders k a", "mail j 2")
		f.relay(f.outbox)
		time.Sleep(time.Second)
		require.Equal(f, "a", f.values("orders"))
		require.Equal(f, 2, strings.Count(f.log.String(), "holds_back=topic"), &f.log)

		denied.Store(false)
		require.NoError(f, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "later"}))
		time.Sleep(holdDuration)
		require.Equal(f, "1 2", f.values("mail"))
		require.Len(f, f.read("later"), len(specs))
	})
}

// Finding all the rows to hold takes longer than holdDuration.
func TestSlowRefusalsDoNotStarveOtherRows(t *testing.T) {
	cfg := samsatest.Config{Broker: samsa.Config{Authorize: func(r samsa.Request) error {
		if r.Operation == samsa.OpWrite && strings.HasPrefix(r.Topic, "denied") {
			time.Sleep(holdDuration / 10)
			return context.Canceled
		}
		return nil
	}}}
	var specs []string
	for i := range 24 {
		cfg.Topics = append(cfg.Topics, samsa.TopicConfig{Name: fmt.Sprint("denied", i)})
		specs = append(specs, fmt.Sprint("denied", i, " k x"))
	}
	inVirtualTime(t, cfg, func(f *fixture) {
		f.add(append(specs, "orders k a")...)
		f.relay(f.outbox)
		time.Sleep(5 * holdDuration)
		require.Equal(f, "a", f.values("orders"))
	})
}

func TestHoldsAreBounded(t *testing.T) {
	var h holds
	for i := range int64(maxHeldKeys) {
		require.Equal(t, "key", h.add(&row{topic: "orders", keyHash: i}, false))
	}
	require.False(t, h.covers(&row{topic: "orders", keyHash: -1}))
	require.Equal(t, "topic", h.add(&row{topic: "orders", keyHash: -1}, false))
	require.True(t, h.covers(&row{topic: "orders", keyHash: -2}))
}

func TestBatchesAreBoundedInBytes(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		tx := f.begin(f.outbox)
		for range 12 {
			require.NoError(f, f.outbox.Add(f.ctx, tx, samsa.Record{Topic: "orders", Value: make([]byte, maxBatchBytes/8)}))
		}
		require.NoError(f, tx.Commit())
		rows, err := f.outbox.selectRows(f.ctx, maxBatchRows, new(holds))
		require.NoError(f, err)
		require.Len(f, rows, 8)
		f.relay(f.outbox)
		f.awaitBacklog(f.outbox, 0)
		require.Len(f, f.read("orders"), 12)
	})
}
