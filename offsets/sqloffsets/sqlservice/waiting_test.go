package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func noRetry(c *handle.Config) { c.Attempts = 1 }

func TestTimeoutExcludesTheWaitForOtherHandlers(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.open()
		for _, group := range []string{"billing", "audit"} {
			Handle(in.App, group, payments, s.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
				sleep.For(ctx, 53*time.Second)
				return book(ctx, tx, p)
			}, noRetry)
		}
		s.pay(in.run(), 1, 2, 3)
		time.Sleep(10 * time.Minute)
		s.requireBookedSoon(1, 1, 2, 2, 3, 3)
	})
}

func TestWaitForThePoolUsesNoAttempt(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		conn, err := s.db.Conn(s.ctx)
		require.NoError(s, err)
		s.pay(s.start("billing", book, noRetry), 1)
		time.Sleep(5 * time.Minute)
		require.NoError(s, conn.Close())
		s.requireBookedSoon(1)
		require.Contains(s, s.log.String(), "timed out waiting for a transaction")
	})
}

func TestCallEndsAtItsTimeoutOrCancellation(t *testing.T) {
	for want, cancelAfter := range map[error]time.Duration{context.Canceled: 40 * time.Second, context.DeadlineExceeded: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			time.AfterFunc(cancelAfter, cancel)
			began := time.Now()
			err := excludeQueueTime(ctx, func(ctx context.Context, _ *sql.Tx) error {
				<-ctx.Done()
				return ctx.Err()
			}, func(txCtx context.Context, fn txFunc) error {
				time.Sleep(20 * time.Second)
				defer func() { <-txCtx.Done() }()
				return fn(txCtx, nil)
			})
			require.ErrorIs(t, err, want)
			require.Equal(t, min(cancelAfter, 80*time.Second), time.Since(began))
		})
	}
}

func TestMiddlewareMayRepeatACall(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.open()
		in.UseForHandlers(func(ctx context.Context, _ service.Call, next func(context.Context) error) error {
			_ = next(ctx)
			err := next(ctx)
			_ = next(ctx)
			return err
		})
		events := s.newOutbox(in, receipts)
		failure := sqltest.ErrFault
		Handle(in.App, "billing", payments, s.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
			defer func() { failure = nil }()
			return errors.Join(book(ctx, tx, p), Add(ctx, tx, events, receipts, p), failure)
		})
		s.pay(in.run(), 1)
		s.requireBookedSoon(1)
		require.Len(s, s.read("receipts"), 1)
	})
}
