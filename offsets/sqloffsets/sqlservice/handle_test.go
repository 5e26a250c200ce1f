package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
)

const (
	skippedEvent   = "records skipped"
	unappliedEvent = "effects are not in the database"
)

func (s *site) sendBack(letters ...handle.Letter) {
	s.Helper()
	require.NotEmpty(s, letters)
	for _, l := range letters {
		l.Time = time.Time{} // SendBack then skips no repetition, which the handler must recognize
		require.NoError(s, handle.SendBack(s.ctx, s.client, "billing", l))
	}
}

func (s *site) reset(group string) {
	require.NoError(s, s.client.Group(group).Reset(s.ctx, samsa.StartEarliest, "payments"))
}

func TestHandleSkipsAppliedRecordsAfterAnOffsetReset(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", rejecting(2))
		s.pay(in, 1, 2, 3)
		s.requireBookedSoon(1, 3)
		require.NoError(s, in.stop())
		s.reset("billing")
		s.start("billing", book)
		s.requireBookedSoon(1, 2, 3)
		require.Regexp(s, skippedEvent+".* records=2", s.log.String())
		require.Equal(s, 1, s.rows("samsa_applied"))

		s.start("other", book)
		s.requireBookedSoon(1, 1, 2, 2, 3, 3)
	})
}

func TestHandleResolvesACommitWithoutResponse(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.faults.LostResponses.Store(1)
		s.pay(s.start("billing", book, oneAttempt), 1)
		s.requireBookedSoon(1)
		require.Zero(s, s.faults.LostResponses.Load())
		require.Empty(s, s.letters("billing"))
	})
}

func TestHandleOutlastsAnOutageOfTheDatabase(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.faults.Down.Store(true)
		s.pay(s.start("billing", book, service.MaxOutage(24*time.Hour)), 1, 2, 3)
		time.Sleep(2 * time.Hour)
		s.faults.Down.Store(false)
		time.Sleep(15 * time.Minute)
		s.requireBookedSoon(1, 2, 3)
		require.Empty(s, s.letters("billing"))
	})
}

func TestHandleAppliesADeadLetterOnceHoweverLateAndOften(t *testing.T) {
	for _, expired := range []bool{false, true} {
		inVirtualTime(t, func(s *site) {
			in := s.start("billing", rejecting(2))
			s.pay(in, 1, 2, 3)
			s.requireBookedSoon(1, 3)
			if expired {
				s.expire("payments")
			}
			time.Sleep(3 * time.Hour)
			require.NoError(s, in.stop())
			s.start("billing", book)
			letters := s.letters("billing")
			s.sendBack(letters[0], letters[0])
			s.requireBookedSoon(1, 2, 3)
			time.Sleep(3 * time.Hour)
			require.Equal(s, 1, s.rows("samsa_applied"))
			s.sendBack(letters...)
			s.requireBookedSoon(1, 2, 3)
			require.NotContains(s, s.log.String(), unappliedEvent)
		})
	}
}

func TestHandleTellsARecreatedTopicFromItsPredecessor(t *testing.T) {
	for _, expired := range []bool{false, true} {
		inVirtualTime(t, func(s *site) {
			// Unless the records expire, even their timestamps are the same.
			at := time.Now()
			send := func(ids ...int) {
				in := s.start("billing", rejecting(2, 13))
				require.NoError(s, payments.Create(s.ctx, in.App))
				for _, id := range ids {
					rec, _ := payments.Record(payment{ID: id})
					if !expired {
						rec.Time = at
					}
					_, err := in.Producer().Send(s.ctx, rec)
					require.NoError(s, err)
				}
				time.Sleep(time.Minute)
				require.NoError(s, in.stop())
			}
			send(1, 2, 3)
			require.NoError(s, s.client.DeleteTopic(s.ctx, "payments"))
			send(11, 12, 13)
			require.Equal(s, []int{1, 3, 11, 12}, s.booked())
			if expired {
				s.expire("payments")
			}
			s.start("billing", book)
			letters := s.letters("billing")
			for range 2 {
				s.sendBack(letters...)
				s.requireBookedSoon(1, 2, 3, 11, 12, 13)
			}
			require.Equal(s, 2, s.rows("samsa_applied"))
		})
	}
}

func TestHandleAppliesAScheduledRecordThatHasExpiredFromItsTopic(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", book)
		s.pay(in, 1)
		rec, _ := payments.Record(payment{ID: 2})
		rec.Headers = append(rec.Headers, samsa.NotBefore(time.Now().Add(3*time.Hour)))
		_, err := in.Producer().Send(s.ctx, rec)
		require.NoError(s, err)
		s.pay(in, 3)
		require.NoError(s, payments.Send(s.ctx, in.App, payment{ID: 4}, service.After(3*time.Hour)))
		s.requireBookedSoon(1, 3)
		s.expire("payments")
		time.Sleep(3 * time.Hour)
		s.requireBookedSoon(1, 2, 3, 4)
		require.NotContains(s, s.log.String(), unappliedEvent)
	})
}

func TestHandleSurvivesARestoreOfTheCluster(t *testing.T) {
	for name, gap := range map[string]samsa.Offset{"gap": 0, "reused offsets": backup.NoGap} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				s.pay(s.open(), 1, 2)
				store := s.backUp()
				in := s.start("billing", book)
				s.pay(in, 3, 4)
				s.requireBookedSoon(1, 2, 3, 4)
				require.NoError(s, in.stop())
				s.restore(store, backup.RestoreConfig{Gap: gap})
				s.pay(s.start("billing", book), 5, 6, 7)
				s.requireBookedSoon(upTo(7)...)
				require.Equal(s, 2, s.rows("samsa_applied"))
			})
		})
	}
}

// The gap after the first restore must stay open, because the later point has records there.
func TestHandleAppliesTheRecordsOfALaterBackupPoint(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", book)
		s.pay(in, 1)
		s.requireBookedSoon(1)
		require.NoError(s, in.stop())
		early := s.backUp()
		s.pay(s.open(), 2)
		late := s.backUp()
		s.restore(early, backup.RestoreConfig{})
		in = s.start("billing", book)
		s.pay(in, 3)
		time.Sleep(2 * time.Hour)
		require.NoError(s, in.stop())
		s.restore(late, backup.RestoreConfig{})
		s.start("billing", book)
		s.requireBookedSoon(1, 2, 3)
	})
}

func TestHandleRecognizesTheRecordsThatAnOutboxPublishesAgain(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		start := func(fn func(context.Context, *sql.Tx, payment) error) (*instance, *Outbox) {
			in := s.open()
			Handle(in.App, "billing", payments, s.db, fn)
			events := s.newOutbox(in, payments)
			return in.run(), events
		}
		in, events := start(rejecting(3))
		require.NoError(s, s.add(events, payments, 1))
		s.requireBookedSoon(1)
		store := s.backUp()
		for _, id := range []int{2, 3, 4} {
			require.NoError(s, s.add(events, payments, id))
		}
		s.requireBookedSoon(1, 2, 4)
		require.NoError(s, in.stop())

		s.restore(store, backup.RestoreConfig{})
		in, events = start(rejecting(3))
		require.NoError(s, s.add(events, payments, 5))
		s.requireBookedSoon(1, 2, 4, 5)
		require.Len(s, s.read("payments"), 5)
		_, err := s.idleHandler().audit(s.ctx)
		require.NoError(s, err)
		require.NotContains(s, s.log.String(), unappliedEvent, "a skipped repeat counts as applied")
		s.expire("payments")
		time.Sleep(2 * time.Hour)
		require.NoError(s, in.stop())

		start(book)
		s.sendBack(s.letters("billing")...)
		s.requireBookedSoon(upTo(5)...)
		time.Sleep(2 * time.Hour)
		require.Equal(s, 1, s.rows("samsa_applied"))
		require.LessOrEqual(s, s.rows("samsa_applied_outbox"), 2)
	})
}

func TestHandleReportsARestoredDatabaseAndAppliesTheMissingRecords(t *testing.T) {
	for name, kept := range map[string][]int{"empty": nil, "partly filled": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				in := s.start("billing", book)
				s.pay(in, kept...)
				time.Sleep(2 * time.Hour)
				tables := []string{"booked", "samsa_applied", "samsa_applied_groups"}
				for _, table := range tables {
					if kept != nil {
						s.exec(fmt.Sprintf("CREATE TABLE saved_%s AS SELECT * FROM %[1]s", table))
					}
				}
				s.pay(in, upTo(4)[len(kept):]...)
				time.Sleep(2 * time.Hour)
				require.NoError(s, in.stop())
				require.NotContains(s, s.log.String(), unappliedEvent)
				for _, table := range tables {
					if kept != nil || table == "booked" {
						s.exec("DELETE FROM " + table)
					} else {
						s.exec("DROP TABLE " + table)
					}
					if kept != nil {
						s.exec(fmt.Sprintf("INSERT INTO %s SELECT * FROM saved_%[1]s", table))
					}
				}

				in = s.start("billing", book)
				s.requireBookedSoon(kept...)
				require.Regexp(s, fmt.Sprintf("%s.* first_offset=%d ", unappliedEvent, len(kept)), s.log.String())
				s.pay(in, 5)
				time.Sleep(3 * time.Hour)
				require.Equal(s, 1, strings.Count(s.log.String(), unappliedEvent))
				require.NoError(s, in.stop())
				s.reset("billing")
				s.start("billing", book)
				s.requireBookedSoon(upTo(5)...)
			})
		})
	}
}

func TestHandleKeepsItsLedgerThroughARenameAndItsRollback(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		for i, group := range []string{"billing", "invoicing", "billing"} {
			options := []service.HandlerOption{func(c *handle.Config) { c.FormerGroup = map[string]string{"invoicing": "billing"}[group] }}
			in := s.start(group, book, options...)
			s.pay(in, i+1)
			s.requireBookedSoon(upTo(i + 1)...)
			require.NoError(s, in.stop())
			s.reset(group)
			in = s.start(group, book, options...)
			s.requireBookedSoon(upTo(i + 1)...)
			require.NoError(s, in.stop())
		}
	})
}

func TestLedgerShrinksOnceDroppedLettersHaveExpired(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.pay(s.start("billing", rejecting(2, 4)), upTo(5)...)
		s.requireBookedSoon(1, 3, 5)
		require.NoError(s, handle.Drop(s.ctx, s.client, "billing", s.letters("billing")[0]))
		time.Sleep(2 * time.Hour)
		require.Equal(s, 3, s.rows("samsa_applied"), "an offset reset could still deliver the record")
		s.expire("payments")
		time.Sleep(2 * time.Hour)
		require.Equal(s, 2, s.rows("samsa_applied"))
	})
}

// A state has the markers of transactions and Samsa's own tombstones between its records.
func TestLedgerOfAStateHasOneRow(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		latest := service.JSONState[payment]("latest")
		for id := range 3 {
			in := s.open()
			service.HandleState(in.App, "copy", payments, latest, func(_ context.Context, p payment, state *payment) error {
				*state = p
				return nil
			})
			Handle(in.App, "billing", service.JSON[payment]("latest", nil), s.db, book)
			s.pay(in.run(), id+1)
			time.Sleep(2 * time.Hour)
			require.NoError(s, in.stop())
		}
		require.Equal(s, upTo(3), s.booked())
		require.Equal(s, 1, s.rows("samsa_applied"))
		require.NotContains(s, s.log.String(), unappliedEvent)
	})
}

func TestHandleRefusesToSend(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.open()
		in.Sends(receipts)
		Handle(in.App, "billing", payments, s.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
			assert.NoError(s, book(ctx, tx, p))
			assert.ErrorIs(s, handle.Send(ctx, samsa.Record{Topic: "receipts"}), samsa.ErrUnsupported)
			assert.ErrorIs(s, receipts.Send(ctx, in.App, p, service.After(time.Second)), samsa.ErrUnsupported)
			return receipts.Send(ctx, in.App, p)
		}, oneAttempt)
		s.pay(in.run(), 1)
		s.requireBookedSoon()
		require.Contains(s, s.letters("billing")[0].Error, "use sqlservice.Add")
		require.Empty(s, s.read("receipts"))
	})
}

func TestHandleCopesWithAFunctionThatPanicsOrEndsItsTransaction(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.pay(s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
			switch err := book(ctx, tx, p); p.ID {
			case 1:
				panic("bug")
			case 2:
				return tx.Rollback()
			case 3:
				return tx.Commit()
			default:
				return err
			}
		}, oneAttempt), upTo(4)...)
		s.requireBookedSoon(3, 4)
		var causes []string
		for _, l := range s.letters("billing") {
			causes = append(causes, l.Error[:10])
		}
		require.ElementsMatch(s, []string{"panic: bug", "sqlservice"}, causes)
		require.Contains(s, s.log.String(), "do not call Commit or Rollback")
	})
}

func TestHandleRunsInsideTheMiddleware(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.open()
		var calls atomic.Int32
		in.UseForHandlers(func(ctx context.Context, _ service.Call, next func(context.Context) error) error {
			calls.Add(1)
			return next(ctx)
		})
		Handle(in.App, "billing", payments, s.db, book)
		s.pay(in.run(), 1)
		s.requireBookedSoon(1)
		require.EqualValues(s, 1, calls.Load())
	})
}

func TestMistakenRegistrationsFailTheApp(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		for want, register := range map[string]func(*service.App){
			"the database is nil":         func(app *service.App) { Handle(app, "billing", payments, nil, book) },
			"the function is nil":         func(app *service.App) { Handle(app, "billing", payments, s.db, nil) },
			"outbox: the database is nil": func(app *service.App) { NewOutbox(app, nil, outbox.Config{Name: "shop"}, payments) },
			"Config.Name":                 func(app *service.App) { NewOutbox(app, s.db, outbox.Config{}, payments) },
			"has no topics":               func(app *service.App) { NewOutbox(app, s.db, outbox.Config{Name: "shop"}) },
			"the topic is nil":            func(app *service.App) { NewOutbox(app, s.db, outbox.Config{Name: "shop"}, nil) },
		} {
			in := s.open()
			register(in.App)
			require.ErrorContains(s, in.Run(s.ctx), want)
		}
	})
}

type stateError string

func (e stateError) Error() string    { return "failed" }
func (e stateError) SQLState() string { return string(e) }

func TestIsConflictRecognizesTheErrorsOfDrivers(t *testing.T) {
	for err, want := range map[error]bool{
		stateError("40001"): true, stateError("40P01"): true, stateError("23505"): false,
		errors.New("Error 1213 (40001): Deadlock found"):     true,
		errors.New("Error 1020 (HY000): Record has changed"): true,
		errors.New("Error 1062 (23000): Duplicate entry"):    false,
		errors.New("database is locked (5) (SQLITE_BUSY)"):   true,
	} {
		require.Equal(t, want, isConflict(fmt.Errorf("book: %w", err)), "%#v", err)
	}
}

// In each case, the log lacks the record of a dead letter when the rows around it are first merged.
func TestMergeKeepsTheGapOfARecordThatTheLogHasRemoved(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			db, _ := sqltest.Faulty(t, sqltest.SQLite(t))
			s, cluster := newSite(t, db), samsatest.Setup(t)
			s.client = cluster.Client()
			topic := payments.With(samsa.TopicConfig{Partitions: 1, Compact: compacted})
			start := func(fn func(context.Context, *sql.Tx, payment) error) *instance {
				in := s.openOn(s.client)
				Handle(in.App, "billing", topic, db, fn)
				return in.run()
			}
			in := start(rejecting(2))
			for i, account := range []string{"a", "b", "b"} {
				require.NoError(t, topic.Send(s.ctx, in.App, payment{i + 1, account}))
			}
			s.await("the payments", func() bool { return s.rows("booked") == 2 })
			require.NoError(t, in.stop())
			if compacted {
				cluster.RunCleanup(t, "payments", 30*24*time.Hour)
				require.Len(t, s.read("payments"), 2)
			} else {
				_, err := s.client.Topic("payments").Partition(0).DeleteBefore(s.ctx, 2)
				require.NoError(t, err)
			}
			start(book)
			s.requireBookedSoon(1, 3)
			s.sendBack(s.letters("billing")...)
			s.requireBookedSoon(1, 2, 3)
		})
	}
}

func TestAuditWaitsWhileALetterThatWasSentBackIsUnread(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", rejecting(2))
		s.pay(in, 1, 2, 3)
		s.requireBookedSoon(1, 3)
		require.NoError(s, in.stop())
		s.expire("payments")
		s.sendBack(s.letters("billing")...)
		done, err := s.idleHandler().audit(s.ctx)
		require.NoError(s, err)
		require.False(s, done)
		s.start("billing", book)
		s.requireBookedSoon(1, 2, 3)
	})
}

func (s *site) idleHandler() *handler {
	return &handler{client: s.client, db: s.db, turn: make(chan struct{}, 1), cfg: handle.Config{Group: "billing", Logger: slog.New(slog.NewTextHandler(&s.log, nil))}}
}

func TestAuditFindsTheDeadLettersBehindPagesOfScheduledJobs(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", rejecting(2))
		s.pay(in, 1, 2, 3)
		var senders sync.WaitGroup
		for range 1100 {
			senders.Go(func() { assert.NoError(s, payments.Send(s.ctx, in.App, payment{}, service.After(24*time.Hour))) })
		}
		senders.Wait()
		s.requireBookedSoon(1, 3)
		s.expire("payments")
		done, err := s.idleHandler().audit(s.ctx)
		require.NoError(s, err)
		require.True(s, done)
		require.Equal(s, 2, s.rows("samsa_applied"))
	})
}

func TestLedgerOfADeletedTopicShrinksToOneRow(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", rejecting(2))
		s.pay(in, 1, 2, 3)
		s.requireBookedSoon(1, 3)
		require.NoError(s, in.stop())
		require.NoError(s, handle.Drop(s.ctx, s.client, "billing", s.letters("billing")...))
		require.NoError(s, s.client.DeleteTopic(s.ctx, "payments"))
		s.pay(s.start("billing", book), 4)
		time.Sleep(2 * time.Hour)
		require.Equal(s, 2, s.rows("samsa_applied"))
	})
}

func TestHandleCreatesItsTablesAgain(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.start("billing", book)
		s.pay(in, 1)
		s.requireBookedSoon(1)
		s.exec("DROP TABLE samsa_applied")
		s.exec("DROP TABLE samsa_applied_groups")
		s.pay(in, 2)
		s.requireBookedSoon(1, 2)
	})
}

func TestHandleWarnsOfATopicThatDeletesHandledRecords(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		const warning = "a restored database cannot replay"
		Handle(s.open().App, "billing", payments, s.db, book)
		require.NotContains(s, s.log.String(), warning)
		Handle(s.open().App, "billing", payments.KeepUntilHandled("billing"), s.db, book)
		require.Regexp(s, "WARN.*"+warning+".* group=billing topic=payments", s.log.String())
	})
}
