package groups

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/health"
)

func TestExpirerCountsRunningTimeAcrossRestartsAndClockSteps(t *testing.T) {
	cfg := samsa.Config{GroupExpiry: 3 * day, FS: log.NewMemFS()}
	withService(t, cfg, func(t *testing.T, s *leftoverService) {
		s.schedule("orders", "ok", 0)
		s.commit("abandoned")
		s.commit("nightly")
		time.Sleep(day)
		s.restartAfter(3650 * day)
		time.Sleep(day)
		require.Equal(t, []string{"abandoned", "nightly"}, s.groups())
		s.commit("nightly")
	})
	withService(t, cfg, func(t *testing.T, s *leftoverService) { // the clock is back by ten years
		defer s.startHandler("running", "orders")()
		time.Sleep(day - time.Hour)
		require.Len(t, s.groups(), 3)
		time.Sleep(4 * time.Hour)
		require.Equal(t, []string{"nightly", "running"}, s.groups())
		time.Sleep(10 * day)
		require.Equal(t, []string{"running"}, s.groups())
	})
}

func TestAbandonedGroupsStayByDefaultAndAreOneProblem(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.schedule("orders", "bad", 0)
		for i := range 7 {
			s.useGroup(fmt.Sprint("v", i), "orders")
		}
		time.Sleep(100 * day)
		s.schedule("orders", "ok", 0)
		time.Sleep(time.Hour)
		problems := s.problems()
		require.Len(t, problems, 3)
		require.Equal(t, health.StalledGroup, problems[0].Kind)
		require.Equal(t, "7 groups have no members and are stalled: v6, v5, v4, v3, v2 and 2 more.", problems[0].Message)
		require.Equal(t, health.HeldRecords, problems[1].Kind)
		require.Equal(t, "v0", problems[1].Group, "the one that is furthest behind")
		require.Equal(t, health.DeadLetters, problems[2].Kind)
		require.Equal(t, s.groups(), problems[2].Groups)
	})
}
