package sqlservice

import (
	"context"
	"database/sql"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
)

// runLoop books payments until its first error. A manual loop never commits to the cluster, which
// is the worst case of a crash.
func (s *site) runLoop(ctx context.Context, client *samsa.Client, manual bool) error {
	offsets := sqloffsets.New(s.db, "billing")
	if err := offsets.CreateTable(ctx); err != nil {
		return err
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"payments"}, ExternalOffsets: offsets, Manual: manual})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		m, _ := payments.Codec.Message(rec)
		if err := offsets.Do(ctx, rec, func(tx *sql.Tx) error { return book(ctx, tx, m.Value) }); err != nil {
			return err
		}
	}
	return nil
}

// deploy starts a build that books payments as the group billing.
func (s *site) deploy(kind string) *instance {
	logger := slog.New(slog.NewTextHandler(&s.log, nil))
	client, err := samsa.Dial(s.ctx, samsa.DialConfig{Addrs: []string{"broker"}, Transport: s.network, Logger: logger})
	require.NoError(s, err)
	in := s.openOn(client)
	switch kind {
	case "SQL handler":
		Handle(in.App, "billing", payments, s.db, book)
	case "plain handler":
		service.Handle(in.App, "billing", payments, func(ctx context.Context, p payment) error {
			_, err := s.db.ExecContext(ctx, "INSERT INTO booked VALUES (?)", p.ID)
			return err
		})
	case "process":
		p := service.NewProcess(in.App, "billing", service.JSONState[int]("accounts"))
		service.On(p, payments, func(payment) string { return "all" }, func(ctx context.Context, p payment, _ *int) error {
			_, err := s.db.ExecContext(ctx, "INSERT INTO booked VALUES (?)", p.ID)
			return err
		})
	default:
		in.Sends(payments)
		in.Go("loop", func(ctx context.Context) error {
			for {
				logger.Info("loop ended", "error", s.runLoop(ctx, client, kind == "manual loop"))
				if !sleep.For(ctx, 10*time.Second) {
					return nil
				}
			}
		})
	}
	return in.run()
}

// payAndStop gives an instance a minute for some payments.
func (s *site) payAndStop(in *instance, ids ...int) {
	s.pay(in, ids...)
	time.Sleep(time.Minute)
	require.NoError(s, in.stop())
}

func (s *site) loopOffset() int {
	return s.numbers("SELECT next FROM samsa_offsets WHERE part = 0")[0]
}

// beginLoopAt follows the manual's procedure to convert a group to a loop.
func (s *site) beginLoopAt(at samsa.Offset) *sqloffsets.Offsets {
	offsets := sqloffsets.New(s.db, "billing")
	require.NoError(s, offsets.CreateTable(s.ctx))
	_, err := offsets.Begin(s.ctx, "billing", s.read("payments")[0].StoredPartition(), at)
	require.NoError(s, err)
	return offsets
}

func TestRollingDeployBetweenLoopAndHandlerBooksOnce(t *testing.T) {
	for _, pair := range [][2]string{{"loop", "SQL handler"}, {"manual loop", "SQL handler"}, {"SQL handler", "loop"}, {"SQL handler", "manual loop"}} {
		t.Run(pair[0]+" to "+pair[1], func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "payments", Partitions: 4}))
				previous := s.deploy(pair[0])
				for step := range 4 {
					in := s.deploy(pair[step%2])
					for i := range 20 {
						s.pay(in, 20*step+i+1)
						time.Sleep(time.Second)
						if i == 10 {
							require.NoError(s, previous.stop())
						}
					}
					previous = in
				}
				s.requireBookedSoon(upTo(80)...)
				require.NotContains(s, s.log.String(), unappliedEvent)
			})
		})
	}
}

func TestLoopFillsTheGapsOfAHandlerOnce(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		s.payAndStop(s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
			if p.ID == 5 {
				return sqltest.ErrFault
			}
			return rejecting(3)(ctx, tx, p)
		}), 2, 3, 4, 5, 6)
		require.Equal(s, 2, s.loopOffset(), "the offset stops at the first gap")
		s.payAndStop(s.deploy("manual loop"), 7)
		require.Equal(s, upTo(7), s.booked())
		s.deploy("SQL handler")
		s.sendBack(s.letters("billing")...)
		time.Sleep(10 * time.Minute)
		s.requireBookedSoon(upTo(7)...)
	})
}

func TestHandlerAppliesTheJobsThatPrecedeALoop(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.start("billing", rejecting(1)), 1, 2)
		s.beginLoopAt(2)
		s.payAndStop(s.deploy("loop"), 3)
		s.deploy("SQL handler")
		s.sendBack(s.letters("billing")...)
		s.requireBookedSoon(1, 2, 3)
	})
}

func TestHandlerAdvancesTheOffsetOfALoopWhenItStops(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		began := make(chan struct{})
		in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
			close(began)
			time.Sleep(time.Second)
			return book(ctx, tx, p)
		})
		s.pay(in, 2)
		<-began
		require.NoError(s, in.stop())
		require.Equal(s, 2, s.loopOffset())
	})
}

func TestResetOfALoopOverridesTheLedger(t *testing.T) {
	for _, kinds := range [][]string{{"loop", "SQL handler"}, {"SQL handler", "loop"}} {
		inVirtualTime(t, func(s *site) {
			for i, kind := range kinds {
				s.payAndStop(s.deploy(kind), i+1)
			}
			s.exec("DELETE FROM booked")
			s.exec("UPDATE samsa_offsets SET next = 0 WHERE part >= 0")
			s.payAndStop(s.deploy("SQL handler"), 3)
			s.deploy("loop")
			s.requireBookedSoon(1, 2, 3)
		})
	}
}

func TestLoopFindsTheLedgerOfARenamedHandler(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		s.payAndStop(s.start("invoicing", rejecting(2), func(c *handle.Config) { c.FormerGroup = "billing" }), 2, 3)
		require.Equal(s, []int{1, 3}, s.booked())
		s.deploy("loop")
		s.requireBookedSoon(1, 2, 3)
	})
}

func TestHandlerAppliesARecordThatReusesAnOffsetBehindTheLoop(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		store := s.backUp()
		s.payAndStop(s.deploy("SQL handler"), 2)
		s.restore(store, backup.RestoreConfig{Gap: backup.NoGap})
		s.pay(s.deploy("SQL handler"), 3)
		s.requireBookedSoon(1, 2, 3)
	})
}
