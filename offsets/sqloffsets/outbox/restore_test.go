package outbox

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport"
)

// A site is a fixture whose broker can be lost, and replaced at the same address. The outbox has a
// dialled client that stays open, and the fixture's client is that of the current broker.
type site struct {
	*fixture
	network *transport.Network
	broker  *samsa.Broker
	gap     samsa.Offset // grows, because no archive knows the offsets that the others have led to
}

func newSite(t *testing.T, db *sql.DB) *site {
	s := &site{fixture: &fixture{TB: t, ctx: t.Context(), db: db}, network: transport.NewNetwork()}
	s.startEmpty()
	t.Cleanup(s.lose)
	s.createTopic("orders")
	client, err := samsa.Dial(s.ctx, samsa.DialConfig{Addrs: []string{"broker"}, Transport: s.network})
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	s.outbox = s.newOutbox(db, client)
	return s
}

func onSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) { test(newSite(t, virtualDB(t))) })
}

func (s *site) lose() { _ = s.broker.Close() }

func (s *site) startEmpty() {
	var err error
	s.broker, err = samsa.Open(s.ctx, samsa.Config{InMemory: true, Addr: "broker", Transport: s.network})
	require.NoError(s, err)
	s.client = s.broker.Client()
}

func (s *site) createTopic(name string) {
	require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: name}))
}

// backUp returns a new archive with one point.
func (s *site) backUp() backup.Store {
	store := backup.Dir(s.TempDir())
	_, err := backup.Once(s.ctx, s.client, store, backup.Config{})
	require.NoError(s, err)
	return store
}

// restore replaces the broker with one that is empty for a while, and then has the archive's point.
func (s *site) restore(store backup.Store, emptyFor time.Duration) {
	s.lose()
	s.startEmpty()
	time.Sleep(emptyFor)
	require.Empty(s, unexported.KnownTopics(s.client), "backup.Recover restores only a cluster without topics")
	s.gap = 2*s.gap + 10_000
	_, err := backup.Restore(s.ctx, s.client, store, backup.RestoreConfig{Gap: s.gap})
	require.NoError(s, err)
}

func (f *fixture) publish(specs ...string) {
	f.Helper()
	f.add(specs...)
	f.awaitBacklog(f.outbox, 0)
}

func (f *fixture) rowsInTable() (n int) {
	require.NoError(f, f.db.QueryRowContext(f.ctx, "SELECT count(*) FROM samsa_outbox WHERE outbox NOT LIKE '%/plan/0'").Scan(&n))
	return n
}

func TestRunningRelayRepublishesWhatARestoreLacks(t *testing.T) {
	for _, point := range []string{"before the first receipt", "later"} {
		for _, emptyFor := range []time.Duration{0, 20 * time.Second} {
			t.Run(fmt.Sprint(point, " ", emptyFor), func(t *testing.T) {
				onSite(t, func(s *site) {
					store := s.backUp()
					s.relay(s.outbox)
					s.publish("orders k a")
					if point == "later" {
						store = s.backUp()
					}
					s.publish("orders k b", "orders k c")
					s.restore(store, emptyFor)
					time.Sleep(20 * time.Second)
					require.Equal(s, "a b c", s.values("orders"), "the outbox is idle\n%s", &s.log)
					s.lose()
					s.add("orders k d")
					s.restore(store, emptyFor)
					s.awaitBacklog(s.outbox, 0)
					require.Equal(s, "a b c d", s.values("orders"))
					require.NotRegexp(s, "level=ERROR|=1970-", s.log.String())
				})
			})
		}
	}
}

func TestRelayCreatesNoTopicInAnEmptyCluster(t *testing.T) {
	onSite(t, func(s *site) {
		store := s.backUp()
		s.relay(s.outbox)
		time.Sleep(time.Second)
		s.lose()
		time.Sleep(10*time.Second + 50*time.Millisecond) // the client now polls for metadata only rarely
		s.startEmpty()
		s.add("orders k a")
		time.Sleep(20 * time.Second)
		require.Empty(s, unexported.KnownTopics(s.client))
		s.restore(store, 0)
		s.awaitBacklog(s.outbox, 0)
		require.Equal(s, "a", s.values("orders"))
		require.NotContains(s, s.log.String(), "level=ERROR", "nobody should create the topic")
	})
}

// The transactor of an idle relay renews its identity, and so would be accepted by the new cluster.
func TestIdleRelayConfirmsPositionBeforePublishing(t *testing.T) {
	onSite(t, func(s *site) {
		r := s.manualRelay()
		s.add("orders k a")
		s.drain(r)
		store := s.backUp()
		s.add("orders k b")
		s.drain(r)
		s.restore(store, 0)
		time.Sleep(31 * time.Minute)
		s.add("orders k c")
		rows, err := r.selectRows(s.ctx, 1, &r.held)
		require.NoError(s, err)
		require.ErrorIs(s, r.publish(s.ctx, rows), errClusterChanged)
		require.Equal(s, "a", s.values("orders"))
	})
}

// manualRelay returns an active relay that does nothing unless the test steps it.
func (f *fixture) manualRelay() *relay {
	r := &relay{Outbox: f.outbox, lease: newLease(f.outbox), limit: 1}
	var err error
	r.instance, err = r.lease.acquire(f.ctx)
	require.NoError(f, err)
	r.transactor, err = r.newTransactor()
	require.NoError(f, err)
	require.NoError(f, r.takeOver(f.ctx))
	return r
}

func (f *fixture) drain(r *relay) {
	for idle := false; !idle; {
		var err error
		idle, err = r.step(f.ctx)
		require.NoError(f, err)
	}
}

func TestPausedRelayRetiresNothingAfterLosingItsLease(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		paused := f.manualRelay()
		f.add("orders k a")
		rows, err := paused.selectRows(f.ctx, 1, &paused.held)
		require.NoError(f, err)
		f.manualRelay()
		_, err = paused.retireRows(f.ctx, idsOf(rows), 1)
		require.ErrorIs(f, err, errLeaseLost)
		f.awaitBacklog(f.outbox, 1)
	})
}

// Relays are abandoned after a few small batches, so backups and restores fall into republications. A
// restore takes any earlier backup, also one of a cluster that has since been replaced.
func TestRandomRestoresKeepEachRecordOnceAndInOrder(t *testing.T) {
	sample.Seeds(t, 0, 3, func(t *testing.T, seed uint64) {
		onSite(t, func(s *site) {
			random := rand.New(rand.NewPCG(seed, 0))
			stores := []backup.Store{s.backUp()}
			var want []string
			for range 15 {
				for range random.IntN(5) {
					want = append(want, fmt.Sprint(len(want)))
					s.add("orders k " + want[len(want)-1])
				}
				if random.IntN(2) == 0 {
					r := s.manualRelay()
					for range random.IntN(4) {
						_, err := r.step(s.ctx)
						require.NoError(s, err)
					}
				} else {
					stop := s.relay(s.outbox)
					s.awaitBacklog(s.outbox, 0)
					stop()
				}
				got := strings.Fields(s.values("orders"))
				require.LessOrEqual(s, len(got), len(want))
				require.Equal(s, strings.Join(want[:len(got)], " "), strings.Join(got, " "))
				if random.IntN(2) == 0 {
					stores = append(stores, s.backUp())
				}
				if random.IntN(2) == 0 {
					s.restore(stores[random.IntN(len(stores))], time.Second)
				}
			}
			s.drain(s.manualRelay())
			require.Equal(s, strings.Join(want, " "), s.values("orders"))
		})
	})
}

// Two outboxes and a plain producer share three partitions. Each outbox and the consumer has its own database.
// A restore takes a backup of the current cluster or its ancestors: any other could have unread records below
// the consumer's offsets.
func TestRandomRestoresBookEachRecordOnce(t *testing.T) {
	sample.Seeds(t, 0, 3, func(t *testing.T, seed uint64) {
		onSite(t, func(s *site) { bookRandomHistory(s, rand.New(rand.NewPCG(seed, 1))) })
	})
}

func bookRandomHistory(s *site, random *rand.Rand) {
	require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "wide", Partitions: 3}))
	second := &fixture{TB: s.TB, ctx: s.ctx, db: virtualDB(s)}
	second.outbox = second.newOutbox(second.db, s.outbox.cfg.Client)
	sources, books, stores := []*fixture{s.fixture, second}, s.newLedger(virtualDB(s), "wide"), []backup.Store{s.backUp()}
	var want []string
	for i := range 20 {
		f := sources[random.IntN(2)]
		for range random.IntN(6) {
			rec := samsa.Record{Topic: "wide", Value: fmt.Append(nil, len(want))}
			if random.IntN(2) == 0 {
				rec.Key = rec.Value
			}
			want = append(want, string(rec.Value))
			require.NoError(s, f.begin(f.outbox, rec).Commit())
		}
		r := f.manualRelay()
		for range random.IntN(9) {
			if random.IntN(3) == 0 && r.attached() && !r.behind {
				f.crashBeforeRetiring(r, random.IntN(3) > 0)
				break
			}
			_, err := r.step(s.ctx)
			require.NoError(s, err)
		}
		producer, err := s.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(s, err)
		_, err = producer.Send(s.ctx, samsa.Record{Topic: "wide", Key: fmt.Append(nil, i), Value: fmt.Append(nil, "plain", i)})
		require.NoError(s, err)
		books.book([]int{0, 1, 3, 1000}[random.IntN(4)])
		if random.IntN(3) == 0 {
			stores = append(stores, s.backUp())
		}
		if random.IntN(3) == 0 {
			stores = stores[:1+random.IntN(len(stores))]
			s.restore(stores[len(stores)-1], time.Second)
		}
	}
	for _, f := range sources {
		f.drain(f.manualRelay())
	}
	booked := slices.Sorted(slices.Values(books.bookAll()))
	require.Equal(s, slices.Compact(slices.Clone(booked)), booked)
	require.Subset(s, booked, append(want, strings.Fields(s.values("wide"))...))
}

func TestBacklogCountsRowsUntilTheyArePublishedAgain(t *testing.T) {
	onSite(t, func(s *site) {
		s.add("orders k a")
		s.drain(s.manualRelay())
		store := s.backUp()
		s.add("orders k b")
		r := s.manualRelay()
		s.drain(r)
		s.add("orders k c")
		s.crashBeforeRetiring(r, false)
		s.restore(store, time.Second)
		s.add("orders k d")
		r = s.manualRelay()
		s.awaitBacklog(s.outbox, 3)
		s.drain(r)
		s.awaitBacklog(s.outbox, 0)
		require.Equal(s, "a b c d", s.values("orders"))
	})
}

func TestRowsOfACrashedRelayAreKept(t *testing.T) {
	onSite(t, func(s *site) {
		store := s.backUp()
		s.publishWithoutRetiring("orders k a")
		s.relay(s.outbox)
		s.publish("orders k b")
		s.restore(store, 0)
		s.publish("orders k c")
		require.Equal(s, "a b c", s.values("orders"))
	})
}

// testRestore runs each statement for kept rows. The topic "later" is not in the backup, so its rows
// return to the queue, and do not hold back the others.
func testRestore(s *site) {
	defer s.exec("DELETE FROM samsa_outbox")
	run := func() {
		s.outbox = s.newOutbox(s.db, s.client)
		r := s.manualRelay()
		s.drain(r)
		r.lease.release(s.ctx)
	}
	s.add("orders k a")
	run()
	store := s.backUp()
	s.createTopic("later")
	s.add("orders k b", "later k 1", "orders k c", "later k 2", "orders k d")
	run()
	s.add("later k 3")
	s.restore(store, 0)
	run()
	require.Equal(s, "a b c d", s.values("orders"))
	s.awaitBacklog(s.outbox, 3)
	s.createTopic("later")
	run()
	require.Equal(s, "1 2 3", s.values("later"))

	s.exec("UPDATE samsa_outbox SET added_ms = 0")
	run()
	require.Equal(s, 1, s.rowsInTable(), "only the tombstone is left")
	require.NotContains(s, s.log.String(), "records are lost")
	s.restore(store, 0)
	run()
	require.Contains(s, s.log.String(), "records are lost")
}

func TestRestoreOlderThanKeptRowsIsReportedOnce(t *testing.T) {
	onSite(t, func(s *site) {
		s.outbox.cfg.KeepPublished = 2 * time.Minute
		stop := s.relay(s.outbox)
		s.publish("orders k a")
		tooOld := s.backUp()
		s.publish("orders k b")
		oldButComplete := s.backUp()
		time.Sleep(4 * time.Minute)
		s.publish("orders k c")

		s.restore(oldButComplete, 0)
		s.publish("orders k d")
		require.Equal(s, "a b c d", s.values("orders"))
		require.NotContains(s, s.log.String(), "records are lost")

		s.restore(tooOld, 0)
		s.publish("orders k e")
		stop()
		s.relay(s.outbox)
		s.publish("orders k f")
		require.Equal(s, "a c d e f", s.values("orders"))
		require.Equal(s, 1, strings.Count(s.log.String(), `level=ERROR msg="outbox records are lost`), &s.log)
	})
}

func TestKeptRowsOutlastAnOutageAndTheirRepublication(t *testing.T) {
	onSite(t, func(s *site) {
		s.outbox.cfg.KeepPublished = 2 * time.Minute
		store := s.backUp()
		s.relay(s.outbox)
		s.publish("orders k a")
		s.lose()
		time.Sleep(5 * time.Minute)
		for range 2 {
			s.restore(store, 0)
			time.Sleep(30 * time.Second)
			require.Equal(s, "a", s.values("orders"), &s.log)
		}
	})
}

func TestRelayRepeatsNothingWithoutARestore(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*site)
		want  string
	}{
		"moved to a new cluster": {func(s *site) { s.lose(); s.startEmpty(); s.createTopic("orders") }, "c"},
		"receipts deleted":       {func(s *site) { require.NoError(s, s.client.DeleteTopic(s.ctx, s.outbox.receiptTopic())) }, "a b c"},
		"copy of the database":   {func(s *site) { s.exec("DELETE FROM samsa_outbox_relay") }, "a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.relay(s.outbox)
				s.publish("orders k a")
				s.restore(s.backUp(), 0) // an earlier restore does not count
				s.publish("orders k b")
				c.event(s)
				time.Sleep(10 * time.Second)
				s.publish("orders k c")
				require.Equal(s, c.want, s.values("orders"))
				require.Contains(s, s.log.String(), "earlier records are not published again")
			})
		})
	}
}

// The test takes the steps of a relay of release 0.3.0.
func TestReleasedRelayNeitherSeesNorDeletesKeptRows(t *testing.T) {
	onSite(t, func(s *site) {
		store := s.backUp()
		s.add("orders k a")
		r := s.manualRelay()
		s.drain(r)

		end, err := r.writeBarrier(s.ctx)
		require.NoError(s, err)
		receipt, err := r.latestReceipt(s.ctx, r.instance, end)
		require.NoError(s, err)
		s.exec(fmt.Sprintf("DELETE FROM samsa_outbox WHERE id IN (%d) AND nonce IN (%d)", receipt[0].id, receipt[0].nonce))
		s.restore(store, time.Second)
		require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: r.receiptTopic(), Compact: true}))
		s.add("orders j b")
		var next rowID
		require.NoError(s, s.db.QueryRowContext(s.ctx, "SELECT id, nonce FROM samsa_outbox WHERE outbox = 'shop' ORDER BY id").Scan(&next.id, &next.nonce))
		released, err := r.newTransactor()
		require.NoError(s, err)
		require.NoError(s, released.Do(s.ctx, func(tx *samsa.Tx) error { // and it crashes before the deletion
			return tx.Send(records("orders j b")[0], samsa.Record{Topic: r.receiptTopic(), Key: []byte(r.instance), Value: encodeReceipt([]rowID{next})})
		}))

		s.drain(s.manualRelay())
		require.Equal(s, "b a", s.values("orders"))
	})
}

func TestNegativeKeepPublishedKeepsAndRepeatsNothing(t *testing.T) {
	onSite(t, func(s *site) {
		s.add("orders k a")
		s.drain(s.manualRelay())
		store := s.backUp()
		s.add("orders k b")
		s.drain(s.manualRelay())
		s.restore(store, time.Second)
		s.outbox.cfg.KeepPublished = -1
		s.add("orders k c")
		s.drain(s.manualRelay())
		require.Equal(s, "a c", s.values("orders"))
		require.Zero(s, s.rowsInTable())
	})
}

func TestExpiryDeletesAllDueRowsOfItsOwnOutbox(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		other, err := New(f.db, Config{Name: "shop.2", Client: f.client, Logger: f.outbox.cfg.Logger})
		require.NoError(f, err)
		f.relay(other)
		require.NoError(f, f.begin(other, records("mail k a", "mail k b")...).Commit())
		f.outbox.cfg.KeepPublished = time.Minute
		f.relay(f.outbox)
		f.publish(slices.Repeat([]string{"orders k a"}, 2*maxExpiredRows)...)
		f.exec("UPDATE samsa_outbox SET added_ms = 2 * added_ms WHERE id = 5") // by a wrong clock
		time.Sleep(time.Minute + expiryInterval + time.Second)
		require.Equal(f, 2+1, f.rowsInTable())
	})
}

// Later releases must read these.
func TestStoredFormsOfAPosition(t *testing.T) {
	p := position{batch: 0x0102, id: 7}
	rec := p.record("topic", "INSTANCE")
	require.Equal(t, "INSTANCE/position 0100000000000001020000000000000007", fmt.Sprintf("%s %x", rec.Key, rec.Value))
	got, err := decodePosition(rec.Value)
	require.NoError(t, err)
	require.Equal(t, p, got)
	for _, bad := range [][]byte{nil, rec.Value[:16], append([]byte{2}, rec.Value[1:]...)} {
		_, err := decodePosition(bad)
		require.ErrorIs(t, err, errBadPosition)
	}
	require.Equal(t, "shop/8d9001d32c6a703d/0000000000000000258", (&Outbox{cfg: Config{Name: "shop"}}).label(p.batch))
}
