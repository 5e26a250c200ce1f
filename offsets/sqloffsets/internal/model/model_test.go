package model

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/offsets/sqloffsets/sqlservice"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

const (
	partitions = 2
	steps      = 50
)

type payment struct {
	ID       int
	Account  string
	Failures int  // attempts that fail
	Rejected bool // it becomes a dead letter until the bug is fixed
}

var (
	payments = service.JSON("payments", func(p payment) string { return p.Account }).With(samsa.TopicConfig{Partitions: partitions})
	receipts = service.JSON("receipts", func(p payment) string { return p.Account }).With(samsa.TopicConfig{Partitions: partitions})
	groups   = []string{"billing", "mail"}
)

type instance struct {
	app    *service.App
	client *samsa.Client
	events *sqlservice.Outbox
	done   chan struct{}
}

type life struct {
	*testing.T
	ctx       context.Context
	rand      *rand.Rand
	db        *sql.DB
	faults    *sqltest.Faults
	brokers   int
	cluster   *samsatest.Cluster
	instances [2]*instance
	fixed     atomic.Bool

	mayBeLost  []bool // by payment ID
	unsaved    []int  // direct payments since the backup
	store      backup.Store
	gap        samsa.Offset
	letters    []handle.Letter // of billing; may have been sent back already
	restores   int
	unfinished int // records that the restores have interrupted
}

func TestModel(t *testing.T) {
	sample.Seeds(t, 0, max(sample.Of(6), 2), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			l := &life{T: t, ctx: t.Context(), rand: rand.New(rand.NewPCG(seed, 0)), brokers: 1 + 2*int(seed%2)}
			l.db, l.faults = sqltest.Faulty(t, sqltest.SQLite(t))
			_, err := l.db.ExecContext(l.ctx, "CREATE TABLE booked (grp text, id integer)")
			require.NoError(t, err)
			l.startCluster()
			defer l.loseCluster()
			l.startAll()
			l.backUp()
			for range steps {
				l.pay()
				time.Sleep(time.Duration(1+l.rand.IntN(3000)) * time.Millisecond)
				l.disturb(seed%4 != 0)
			}
			l.finish()
		})
	})
}

func (l *life) startCluster() {
	var err error
	l.cluster, err = samsatest.New(l.ctx, samsatest.Config{Brokers: l.brokers})
	require.NoError(l, err)
}

func (l *life) loseCluster() {
	for i := range l.instances {
		l.crash(i)
	}
	_ = l.cluster.Close()
}

func (l *life) startAll() {
	for i := range l.instances {
		l.start(i)
	}
}

func (l *life) start(i int) {
	client, err := l.cluster.Dial(l.ctx)
	require.NoError(l, err)
	logger := slog.New(slog.DiscardHandler)
	app, err := service.Open(l.ctx, service.Config{Client: client, Logger: logger})
	require.NoError(l, err)
	cfg := outbox.Config{Name: "shop", Logger: logger, PollInterval: 10 * time.Second, Lease: time.Minute, KeepPublished: 30 * 24 * time.Hour}
	in := &instance{app, client, sqlservice.NewOutbox(app, l.db, cfg, payments, receipts), make(chan struct{})}
	fewAttempts := func(c *handle.Config) { c.Attempts = 6 }
	sqlservice.Handle(app, "billing", payments, l.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
		_, attempt := handle.Current(ctx)
		time.Sleep(50 * time.Millisecond)
		switch err := errors.Join(book(ctx, tx, "billing", p), sqlservice.Add(ctx, tx, in.events, receipts, p)); {
		case p.Rejected && !l.fixed.Load():
			return handle.Permanent(errors.New("rejected"))
		case attempt <= p.Failures && !l.fixed.Load():
			return errors.New("failed")
		default:
			return err
		}
	}, fewAttempts)
	sqlservice.Handle(app, "mail", receipts, l.db, func(ctx context.Context, tx *sql.Tx, p payment) error { return book(ctx, tx, "mail", p) }, fewAttempts)
	require.NoError(l, errors.Join(payments.Create(l.ctx, app), receipts.Create(l.ctx, app)))
	go func() {
		defer close(in.done)
		_ = app.Run(l.ctx) // fails after a crash
	}()
	l.instances[i] = in
}

func book(ctx context.Context, tx *sql.Tx, group string, p payment) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO booked VALUES (?, ?)", group, p.ID)
	return err
}

// crash takes the client away from an instance, so that it commits nothing more.
func (l *life) crash(i int) {
	if in := l.instances[i]; in != nil {
		_ = in.client.Close()
		<-in.done
	}
}

func (l *life) pay() {
	for range l.rand.IntN(8) {
		p := payment{ID: len(l.mayBeLost), Account: fmt.Sprint(l.rand.IntN(12)), Rejected: l.rand.IntN(12) == 0}
		if l.rand.IntN(5) == 0 {
			p.Failures = 1 + l.rand.IntN(7)
		}
		l.mayBeLost = append(l.mayBeLost, false)
		in := l.instances[l.rand.IntN(2)]
		if kind := l.rand.IntN(8); kind < 4 {
			rec, _ := payments.Record(p)
			if kind == 0 {
				rec.Headers = append(rec.Headers, samsa.NotBefore(time.Now().Add(time.Duration(l.rand.IntN(600))*time.Second)))
			}
			_, err := in.app.Producer().Send(l.ctx, rec)
			require.NoError(l, err)
			l.unsaved = append(l.unsaved, p.ID)
			continue
		}
		tx, err := l.db.BeginTx(l.ctx, nil)
		require.NoError(l, err)
		require.NoError(l, sqlservice.Add(l.ctx, tx, in.events, payments, p))
		if err := tx.Commit(); !errors.Is(err, sqltest.ErrFault) { // which has committed
			require.NoError(l, err)
		}
	}
}

func (l *life) disturb(mayRestore bool) {
	broker := samsa.BrokerID(1 + l.rand.IntN(l.brokers))
	switch i := l.rand.IntN(2); l.rand.IntN(16) {
	case 0, 1, 2:
		l.crash(i)
		l.start(i)
	case 3:
		l.faults.LostResponses.Store(3)
	case 4:
		l.faults.LostResponses.Store(1)
		l.faults.Down.Store(true)
		time.Sleep(time.Duration(1+l.rand.IntN(90)) * time.Second)
		l.faults.Down.Store(false)
	case 5:
		require.NoError(l, l.cluster.Kill(broker))
		require.NoError(l, l.cluster.Restart(l.ctx, broker))
		time.Sleep(15 * time.Second)
	case 6: // the instances lose their sessions
		for _, id := range l.cluster.Brokers() {
			l.cluster.Cut(0, id)
		}
		time.Sleep(15 * time.Second)
		l.cluster.Heal()
		time.Sleep(15 * time.Second)
	case 7, 8:
		l.fixed.Store(i == 0)
		l.letters = append(l.letters, l.deadLetters("billing")...)
		l.sendBack("billing", l.letters[max(len(l.letters)-10, 0):])
	case 9:
		l.crash(0)
		l.crash(1)
		time.Sleep(time.Minute) // until their sessions have expired
		require.NoError(l, l.cluster.Client().Group(groups[i]).Reset(l.ctx, samsa.StartEarliest, []string{"payments", "receipts"}[i]))
		l.startAll()
	case 10:
		l.backUp()
	case 11:
		if mayRestore {
			l.restore()
		}
	default:
		time.Sleep(time.Duration(1+l.rand.IntN(60)) * time.Second)
	}
}

func (l *life) backUp() {
	l.store, l.unsaved = storetest.Memory(), nil
	_, err := backup.Once(l.ctx, l.cluster.Client(), l.store, backup.Config{})
	require.NoError(l, err)
}

func (l *life) restore() {
	l.loseCluster()
	l.restores++
	l.unfinished += 2*len(l.mayBeLost) - l.count("booked")
	for _, id := range l.unsaved {
		l.mayBeLost[id] = true
	}
	l.startCluster()
	l.letters, l.gap = nil, 2*l.gap+backup.DefaultGap // no archive knows the offsets that the others have led to
	_, err := backup.Restore(l.ctx, l.cluster.Client(), l.store, backup.RestoreConfig{Gap: l.gap})
	require.NoError(l, err)
	l.startAll()
}

func (l *life) deadLetters(group string) (all []handle.Letter) {
	for letter, err := range handle.Letters(l.ctx, l.cluster.Client(), group) {
		if !errors.Is(err, samsa.ErrUnknownTopic) { // the group has not started yet
			require.NoError(l, err)
			all = append(all, letter)
		}
	}
	return all
}

func (l *life) sendBack(group string, letters []handle.Letter) {
	letters = slices.Clone(letters)
	for i := range letters {
		letters[i].Time = time.Time{} // SendBack then skips no repetition, which the handler must recognize
	}
	if len(letters) > 0 {
		require.NoError(l, handle.SendBack(l.ctx, l.cluster.Client(), group, letters...))
	}
}

func (l *life) count(table string, args ...any) (n int) {
	require.NoError(l, l.db.QueryRowContext(l.ctx, "SELECT count(*) FROM "+table, args...).Scan(&n))
	return n
}

// expire deletes all records, as retention would, and waits until the handlers have noticed.
func (l *life) expire() {
	for _, topic := range []string{"payments", "receipts"} {
		for _, part := range unexported.KnownPartitions(l.cluster.Client(), topic) {
			_, end, err := part.Bounds(l.ctx)
			require.NoError(l, err)
			_, err = part.DeleteBefore(l.ctx, end.Offset)
			require.NoError(l, err)
		}
	}
	l.crash(0)
	l.start(0)
	time.Sleep(6 * time.Minute)
}

// finish fixes the bug after the records of the last dead letters have expired, and checks the rules.
func (l *life) finish() {
	l.faults.LostResponses.Store(0)
	l.fixed.Store(false)
	for range 8 {
		l.pay()
	}
	time.Sleep(15 * time.Minute)
	if l.rand.IntN(2) == 0 || l.restores > 0 {
		l.expire()
	}
	l.fixed.Store(true)
	for _, group := range groups {
		l.sendBack(group, l.deadLetters(group))
	}
	time.Sleep(3 * time.Minute)
	l.sendBack("billing", l.letters)
	time.Sleep(3 * time.Minute)
	if l.restores > 0 {
		l.expire()
	}

	for id, mayBeLost := range l.mayBeLost {
		billed, mailed := l.count("booked WHERE grp = 'billing' AND id = ?", id), l.count("booked WHERE grp = 'mail' AND id = ?", id)
		require.LessOrEqual(l, max(billed, mailed), 1, "violates once: payment %d", id)
		require.True(l, billed == mailed && (billed == 1 || mayBeLost), "violates complete: payment %d is billed %d times, and mailed %d times", id, billed, mailed)
	}
	// The gaps between expired records wait for the hourly audit.
	deadline := time.Now().Add(70 * time.Minute)
	for table, limit := range map[string]int{"samsa_applied": 2 * partitions, "samsa_applied_outbox": 2*partitions + l.unfinished} {
		for ; l.count(table) > limit; time.Sleep(time.Minute) {
			require.True(l, time.Now().Before(deadline), "violates bounded: %s has %d rows", table, l.count(table))
		}
	}
	l.Logf("%d payments, %d restores, %d and %d rows", len(l.mayBeLost), l.restores, l.count("samsa_applied"), l.count("samsa_applied_outbox"))
}
