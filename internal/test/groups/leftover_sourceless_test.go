package groups

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestGroupsWithoutSourcesLeaveNothingBehind(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.schedule("orders", "ok", 0)
		defer s.startHandler("mail", "orders")()
		serveTenants := func(n int) footprint {
			for i := range n {
				tenant := fmt.Sprint("tenant.", n, "-", i)
				s.useGroup("for-"+tenant, tenant)
				require.NoError(t, s.DeleteTopic(t.Context(), tenant))
			}
			time.Sleep(65 * time.Minute)
			require.Equal(t, []string{"mail.again", "mail.dead", "orders"}, unexported.KnownTopics(s.Client))
			require.Empty(t, s.problems())
			time.Sleep(7 * day)
			return s.footprint()
		}
		require.Equal(t, serveTenants(1), serveTenants(3))
	})
}

func TestGroupWithoutSourcesKeepsTopicsForMembersAndDeadLetters(t *testing.T) {
	for _, value := range []string{"ok", "bad"} {
		withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
			s.schedule("tenant.1", value, 0)
			stop := s.startHandler("mail", "tenant.*")
			time.Sleep(time.Minute)
			require.NoError(t, s.DeleteTopic(t.Context(), "tenant.1"))
			time.Sleep(9 * day)
			require.Len(t, unexported.KnownTopics(s.Client), 2)
			stop()
			time.Sleep(65 * time.Minute)
			if value == "bad" {
				require.Len(t, unexported.KnownTopics(s.Client), 2)
				require.Contains(t, fmt.Sprint(s.problems()), "(mail.dead)")
				require.NoError(t, handle.Drop(t.Context(), s.Client, "mail", s.letters("mail")...))
				time.Sleep(2 * day)
			}
			require.Empty(t, unexported.KnownTopics(s.Client))
		})
	}
}

func TestStartLatestHandlersSkipNothingAfterTheirSourcesAreDeleted(t *testing.T) {
	for _, source := range []string{"tenant.*", "tenant.1"} {
		withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
			serveTenant := func() (calls int) {
				s.schedule("tenant.1", "ok", 0)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				cfg := handle.Config{Group: "mail", Topics: []string{source}, Consumer: samsa.ConsumerConfig{Start: samsa.StartLatest}}
				require.NoError(t, handle.Run(ctx, s.Client, cfg, func(context.Context, samsa.Record) error { calls++; return nil }))
				require.NoError(t, s.DeleteTopic(t.Context(), "tenant.1"))
				time.Sleep(30 * day)
				s.restartAfter(day)
				require.Empty(t, s.problems())
				return calls
			}
			require.Zero(t, serveTenant(), "the topic is older than the group")
			require.Equal(t, 1, serveTenant())
			require.Equal(t, []string{"mail"}, s.groups())
			s.deleteGroup("mail")
			time.Sleep(65 * time.Minute)
			require.Empty(t, unexported.KnownTopics(s.Client))
		})
	}
}

func TestRemoverFindsGroupsWithoutSourcesOnOtherBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &leftoverService{t: t, Client: samsatest.Start(t, 3).Client()}
		for i := range 3 {
			s.useGroup(fmt.Sprint("mail-", i), "orders")
		}
		require.NoError(t, s.DeleteTopic(t.Context(), "orders"))
		time.Sleep(8 * day)
		require.Empty(t, unexported.KnownTopics(s.Client))
		require.Empty(t, s.groups())
	})
}
