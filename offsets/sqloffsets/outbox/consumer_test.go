package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/service/backup"
)

// A ledger is a group that processes a topic with sqloffsets. Its two members take turns, so the cache of
// each is outdated.
type ledger struct {
	*site
	topic   string
	members []*sqloffsets.Offsets
	booked  []string
}

func (s *site) newLedger(db *sql.DB, topic string) *ledger {
	l := &ledger{site: s, topic: topic, members: []*sqloffsets.Offsets{sqloffsets.New(db, "books"), sqloffsets.New(db, "books")}}
	require.NoError(s, l.members[0].CreateTable(s.ctx))
	return l
}

// book passes up to limit records of each partition to DoAll.
func (l *ledger) book(limit int) {
	slices.Reverse(l.members)
	var recs []samsa.Record
	next, taken := make(map[samsa.PartitionID]samsa.Offset), make(map[samsa.PartitionID]int)
	for _, rec := range l.read(l.topic) {
		if _, known := next[rec.Partition]; !known {
			var err error
			next[rec.Partition], err = l.members[0].Begin(l.ctx, "books", rec.StoredPartition(), 0)
			require.NoError(l, err)
		}
		if rec.Offset >= next[rec.Partition] && taken[rec.Partition] < limit {
			recs = append(recs, rec)
			taken[rec.Partition]++
		}
	}
	require.NoError(l, l.members[0].DoAll(l.ctx, recs, func(_ *sql.Tx, recs []samsa.Record) error {
		require.NotEmpty(l, recs)
		for _, rec := range recs {
			l.booked = append(l.booked, string(rec.Value))
		}
		return nil
	}))
}

func (l *ledger) bookAll() []string {
	l.book(math.MaxInt)
	return l.booked
}

// crashBeforeRetiring leaves the oldest rows in the queue, after their commit or just before it.
func (f *fixture) crashBeforeRetiring(r *relay, committed bool) {
	rows, err := r.selectRows(f.ctx, maxBatchRows, &r.held)
	require.NoError(f, err)
	if len(rows) == 0 {
		return
	}
	if !committed {
		require.NoError(f, r.transactor.Close())
	}
	f.exec("CREATE TRIGGER keep BEFORE UPDATE OF outbox ON samsa_outbox BEGIN SELECT RAISE(ABORT, 'kept'); END")
	require.Error(f, r.publish(f.ctx, rows))
	f.exec("DROP TRIGGER keep")
}

func TestRunningConsumerBooksOnceAcrossRecoveries(t *testing.T) {
	onSite(t, func(s *site) {
		offsets := s.newLedger(s.db, "orders").members[0]
		consumer, err := s.outbox.cfg.Client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{"orders"}, ExternalOffsets: offsets})
		require.NoError(s, err)
		defer consumer.Close()
		booked := ""
		bookUntil := func(last string) {
			ctx, cancel := context.WithTimeout(s.ctx, 5*time.Minute)
			defer cancel()
			for !strings.HasSuffix(booked, last) {
				recs, err := consumer.Poll(ctx, 1)
				require.NoError(s, err)
				require.NoError(s, offsets.Do(ctx, recs[0], func(*sql.Tx) error {
					booked += string(recs[0].Value)
					return nil
				}))
			}
		}
		stop := s.relay(s.outbox)
		s.publish("orders k a")
		store := s.backUp()
		for _, values := range [][2]string{{"b", "c"}, {"d", "e"}} {
			stop()
			s.publishWithoutRetiring("orders k " + values[0])
			bookUntil(values[0])
			s.lose()
			s.startEmpty()
			stop = s.relay(s.outbox)
			_, err = backup.Recover(s.ctx, s.client, store)
			require.NoError(s, err)
			s.publish("orders k " + values[1])
			bookUntil(values[1])
		}
		require.Equal(s, "abcde", booked)
	})
}

// The row with the lower ID commits after the batch whose outcome is unknown, so it must not join that.
func TestLateCommitIsNotTakenForPartOfALostBatch(t *testing.T) {
	onSite(t, func(s *site) {
		books, store := s.newLedger(s.db, "orders"), s.backUp()
		s.add("orders k a", "orders j late")
		s.exec("UPDATE samsa_outbox SET outbox = 'uncommitted' WHERE id = 2")
		s.publishWithoutRetiring("orders k b")
		books.bookAll()
		s.exec("UPDATE samsa_outbox SET outbox = 'shop' WHERE id = 2")
		s.restore(store, time.Second)
		s.drain(s.manualRelay())
		require.Equal(s, []string{"a", "b", "late"}, books.bookAll())
	})
}

// addSpread adds n records with different keys to the topic "wide", and returns their values.
func (f *fixture) addSpread(prefix string, n int) (values []string) {
	var specs []string
	for i := range n {
		values = append(values, fmt.Sprint(prefix, i))
		specs = append(specs, fmt.Sprint("wide ", i, " ", values[i]))
	}
	f.add(specs...)
	return values
}

// runRelay publishes all rows with the current broker's client, so it never waits in real time.
func (s *site) runRelay() {
	s.outbox = s.newOutbox(s.db, s.client)
	r := s.manualRelay()
	r.limit = maxBatchRows
	s.drain(r)
	r.lease.release(s.ctx)
}

// testConsumer runs each statement for partitions and progress. The consumer is in the middle of the lost
// records, whose keys belong to other partitions by the time that they are published again.
func testConsumer(s *site) {
	defer s.exec("DELETE FROM samsa_outbox")
	require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "wide", Partitions: 3}))
	books, store := s.newLedger(s.db, "wide"), s.backUp()
	want := s.addSpread("a", maxBatchRows)
	s.runRelay()
	published := s.values("wide")
	books.book(50)
	books.book(50)
	s.restore(store, 0)
	require.NoError(s, s.client.AddPartitions(s.ctx, "wide", 5))
	s.outbox = s.newOutbox(s.db, s.client)
	r := s.manualRelay()
	require.NoError(s, r.republish(s.ctx))
	require.NoError(s, r.republish(s.ctx))
	s.awaitBacklog(s.outbox, maxBatchRows-1) // the count is one batch behind
	r.lease.release(s.ctx)
	s.runRelay()
	require.Equal(s, published, s.values("wide"))
	books.book(70)
	require.Equal(s, slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(books.bookAll())))
}

func TestTopicThatIsCreatedAgainAfterARestoreIsBookedOnce(t *testing.T) {
	onSite(t, func(s *site) {
		books, store := s.newLedger(s.db, "wide"), s.backUp()
		s.createTopic("wide")
		want := s.addSpread("a", 4)
		s.runRelay()
		books.book(2)
		s.restore(store, 0)
		s.createTopic("wide")
		s.runRelay()
		require.Equal(s, want, books.bookAll())
	})
}

func TestRecordsOfAMissingPartitionAreNeverSkipped(t *testing.T) {
	onSite(t, func(s *site) {
		s.createTopic("wide")
		books, store := s.newLedger(s.db, "wide"), s.backUp()
		require.NoError(s, s.client.AddPartitions(s.ctx, "wide", 2))
		want := s.addSpread("a", 20)
		s.runRelay()
		books.book(3)
		s.restore(store, 0)
		s.runRelay()
		require.Len(s, s.read("wide"), 20)
		require.Subset(s, books.bookAll(), want)
	})
}

func TestRecordWithoutSpaceForAnIDIsPublishedWithoutOne(t *testing.T) {
	onSite(t, func(s *site) {
		store := s.backUp()
		large := samsa.Record{Topic: "orders", Value: make([]byte, 1<<20)}
		for s.outbox.validate(s.ctx, &large) != nil {
			large.Value = large.Value[1:]
		}
		require.NoError(s, s.begin(s.outbox, large, samsa.Record{Topic: "orders", Headers: make([]samsa.Header, log.MaxHeaders)}).Commit())
		for range 2 {
			s.runRelay()
			require.Len(s, s.read("orders"), 2, &s.log)
			s.restore(store, 0)
		}
	})
}

// Later releases must read this.
func TestStoredFormOfAPlan(t *testing.T) {
	p := plan{round: 1, cluster: 2, batch: 3, rows: []row{{rowID: rowID{4, 64}, partition: 5}}}
	stored := []byte{1, 2, 4, 6, 8, 0x80, 1, 10}
	require.Equal(t, stored, p.encode())
	got, err := decodePlan(stored)
	require.NoError(t, err)
	require.Equal(t, p, got)
	for _, bad := range [][]byte{nil, stored[:1], stored[:6], stored[:7], {2, 2, 4, 6}} {
		_, err := decodePlan(bad)
		require.ErrorIs(t, err, errBadPlan)
	}
}
