package sqlservice

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/service"
)

var updateRemedy = regexp.MustCompile("`((?:UPDATE|INSERT INTO) samsa_offsets [^`]+)`")

// deployWithRemedies runs a build for some payments, and executes the statement that it asks for.
func (s *site) deployWithRemedies(kind string, ids ...int) (neededRemedy bool) {
	earlier := len(s.log.String())
	in := s.deploy(kind)
	s.pay(in, ids...)
	time.Sleep(time.Minute)
	remedy := updateRemedy.FindStringSubmatch(s.log.String()[earlier:])
	if remedy != nil {
		s.exec(remedy[1])
	}
	s.payAndStop(in)
	return remedy != nil
}

func TestEveryDeployAndItsRollbackBookOnce(t *testing.T) {
	kinds := []string{"loop", "SQL handler", "plain handler"}
	for _, from := range kinds {
		for _, to := range kinds {
			t.Run(from+" to "+to, func(t *testing.T) {
				inVirtualTime(t, func(s *site) {
					previous := ""
					for i, kind := range []string{from, to, from, to} {
						stale := previous == "plain handler" && kind == "loop"
						require.Equal(s, stale, s.deployWithRemedies(kind, 2*i+1, 2*i+2), "%s", &s.log)
						require.Equal(s, upTo(2*i+2), s.booked())
						previous = kind
					}
				})
			})
		}
	}
}

func TestLoopWaitsUntilAPlainHandlerIsDrained(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		in := s.open()
		service.Handle(in.App, "billing", payments, func(ctx context.Context, p payment) error {
			if p.ID == 2 {
				return sqltest.ErrFault
			}
			_, err := s.db.ExecContext(ctx, "INSERT INTO booked VALUES (?)", p.ID)
			return err
		})
		s.payAndStop(in.run(), 2, 3)
		require.False(s, s.deployWithRemedies("loop", 4))
		require.Contains(s, s.log.String(), "let that handler finish its records")
		s.payAndStop(s.deploy("plain handler"))
		require.True(s, s.deployWithRemedies("loop", 5), "%s", &s.log)
		require.Equal(s, upTo(5), s.booked())
	})
}

func TestLoopCatchesUpARestoredDatabase(t *testing.T) {
	for _, kind := range []string{"loop", "plain handler"} {
		inVirtualTime(t, func(s *site) {
			s.payAndStop(s.deploy("loop"), 1)
			s.payAndStop(s.deploy(kind), 2, 3)
			s.exec("DELETE FROM booked WHERE id > 1")
			s.exec("UPDATE samsa_offsets SET next = 1")
			s.payAndStop(s.deploy("loop"))
			needsReset := strings.Contains(s.log.String(), "`samsa group reset billing payments/0 -to 1`")
			require.Equal(s, kind == "plain handler", needsReset)
			if needsReset {
				at := samsa.Position{Topic: "payments", Offset: 1}
				require.NoError(s, s.client.Group("billing").Commit(s.ctx, at))
				s.payAndStop(s.deploy("loop"))
			}
			require.Equal(s, upTo(3), s.booked())
		})
	}
}

func TestLoopIgnoresAResetOfItsGroup(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		s.pay(s.open(), 2)
		require.NoError(s, s.client.Group("billing").Reset(s.ctx, samsa.StartLatest, "payments"))
		s.deploy("loop")
		s.requireBookedSoon(1, 2)
	})
}

// plainBuilds book the payments 1 and 2, and commit that without a row in the database.
var plainBuilds = map[string]func(*site){
	"plain handler": func(s *site) { s.payAndStop(s.deploy("plain handler"), 1, 2) },
	"plain consumer": func(s *site) {
		s.pay(s.open(), 1, 2)
		consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"payments"}})
		require.NoError(s, err)
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		for m, err := range payments.Codec.Read(consumer.Records(ctx)) {
			if err == nil {
				s.exec(fmt.Sprintf("INSERT INTO booked VALUES (%d)", m.Value.ID))
			}
		}
		require.NoError(s, consumer.Close())
	},
	"commit without an epoch": func(s *site) {
		s.pay(s.open(), 1, 2)
		s.exec("INSERT INTO booked VALUES (1), (2)")
		require.NoError(s, s.client.Group("billing").Reset(s.ctx, samsa.StartLatest, "payments"))
	},
}

func TestLoopWithoutARowRefusesPlainCommits(t *testing.T) {
	for name, runPlainBuild := range plainBuilds {
		t.Run(name+", progress kept", func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				runPlainBuild(s)
				require.True(s, s.deployWithRemedies("loop", 3), "%s", &s.log)
				require.Equal(s, upTo(3), s.booked())
			})
		})
		t.Run(name+", group reset", func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				runPlainBuild(s)
				ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
				defer cancel()
				err := s.runLoop(ctx, s.client, false)
				require.ErrorContains(s, err, "`INSERT INTO samsa_offsets ")
				require.ErrorContains(s, err, "`samsa group reset billing payments/0 -to start`")
				require.Equal(s, upTo(2), s.booked())

				s.exec("DELETE FROM booked")
				require.NoError(s, s.client.Group("billing").Reset(s.ctx, samsa.StartEarliest, "payments"))
				s.deploy("loop")
				s.requireBookedSoon(1, 2)
			})
		})
		t.Run(name+", database emptied after the conversion", func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				runPlainBuild(s)
				s.beginLoopAt(2)
				s.payAndStop(s.deploy("loop")) // it gets no record
				s.exec("DELETE FROM booked")
				s.exec("DELETE FROM samsa_offsets")
				s.deploy("loop")
				s.requireBookedSoon(1, 2)
			})
		})
	}
}

func TestEachKindContinuesAfterAProcess(t *testing.T) {
	for _, kind := range []string{"loop", "SQL handler"} {
		inVirtualTime(t, func(s *site) {
			s.payAndStop(s.deploy(kind), 1)
			s.payAndStop(s.deploy("process"), 2)
			if kind == "loop" {
				s.payAndStop(s.deploy(kind))
				require.Contains(s, s.log.String(), "first deploy a plain handler")
				s.payAndStop(s.deploy("plain handler"))
			}
			s.deployWithRemedies(kind, 3)
			require.Equal(s, upTo(3), s.booked(), "%s", &s.log)
		})
	}
}

func TestLoopFailsAfterTheCommitOfAPlainConsumer(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("loop"), 1)
		s.pay(s.open(), 2)
		at := samsa.Position{Topic: "payments", Offset: 2}
		require.NoError(s, s.client.Group("billing").Commit(s.ctx, at))
		require.True(s, s.deployWithRemedies("loop", 3), "%s", &s.log)
		require.Equal(s, []int{1, 3}, s.booked(), "the consumer has dealt with the second payment")
	})
}

const passedEvent = "loop processes records that its group has passed"

func TestNewLoopSkipsTheRecordsBeforeASQLHandler(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.deploy("plain handler"), 1)
		s.payAndStop(s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
			if p.ID == 2 { // a retry, which precedes the ledger's first row
				return sqltest.ErrFault
			}
			return book(ctx, tx, p)
		}), 2, 3)
		s.payAndStop(s.deploy("loop"), 4)
		require.Equal(s, upTo(4), s.booked())
		require.NotContains(s, s.log.String(), passedEvent)
	})
}

func TestLoopWarnsOfRecordsThatTheLedgerLacks(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		s.payAndStop(s.start("billing", rejecting(2)), 1, 2, 3)
		s.payAndStop(s.deploy("loop"), 4)
		require.Equal(s, upTo(4), s.booked())
		require.Regexp(s, passedEvent+".* first_offset=1 ", s.log.String())
	})
}
