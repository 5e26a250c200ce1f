package scheduler

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/samsatest"
)

func TestInstancesOfIgnoresALimitOfZero(t *testing.T) {
	require.Empty(t, InstancesOf([]samsa.MemberInfo{{ID: "a.max0-ff"}}))
}

func TestCheckSizeAllowsExactlyTheLimit(t *testing.T) {
	require.NoError(t, checkSize(make([]byte, 10), 10))
	require.ErrorIs(t, checkSize(make([]byte, 11), 10), samsa.ErrTooLarge)
}

func withoutTransactions(t *testing.T, test func(*testing.T, *Service)) {
	authorize := func(r samsa.Request) error {
		if r.Operation == samsa.OpTransact {
			return errors.New("no transactions")
		}
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: authorize}, Topics: []samsa.TopicConfig{{Name: "orders"}}})
		s, err := New(c.Client(), slog.New(slog.DiscardHandler), 0)
		require.NoError(t, err)
		defer s.Close()
		test(t, s)
	})
}

func TestCommandNeedsPermissionToTransact(t *testing.T) {
	withoutTransactions(t, func(t *testing.T, s *Service) {
		_, err := s.Command(t.Context(), Request{Record: samsa.Record{Topic: "orders"}})
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

func TestCheckTransactionsDoesNotCacheADenial(t *testing.T) {
	withoutTransactions(t, func(t *testing.T, s *Service) {
		for range 2 {
			require.ErrorIs(t, s.checkTransactions(t.Context()), samsa.ErrDenied)
		}
	})
}

func TestCancelOfAnUnknownJobIsNotInTime(t *testing.T) {
	withoutTransactions(t, func(t *testing.T, s *Service) {
		inTime, err := s.Cancel(t.Context(), "orders", "a")
		require.ErrorIs(t, err, ErrUnknownJob)
		require.False(t, inTime)
	})
}

func TestDeniedCandidateDoesNotPauseDeliveries(t *testing.T) {
	withoutTransactions(t, func(t *testing.T, s *Service) {
		c := newCandidate(s, namesOf("orders"))
		c.deliveryFailures = 2
		c.backOff(samsa.ErrDenied, s.router.Image().ACLsChangedAt, new(loglimit.Limiter))
		require.Zero(t, c.deliveryFailures)
	})
}
