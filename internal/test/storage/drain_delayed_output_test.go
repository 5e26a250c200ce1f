package storage

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service"
)

// These are the limits of a broker with diskBytes.
const (
	keptFreeBytes     = 1 << 20
	handlerSpaceBytes = 4 << 20
)

// A postponed job without a durable copy keeps all later jobs of its partition, whose output then takes the
// handlers' space.
func TestPostponedJobsAreStoredDespiteDelayedOutput(t *testing.T) {
	runDrainSiteWith(t, 1, delaysOutput, func(s *drainSite) {
		s.isPostponed = func(number int) bool { return number%10 == 1 }
		s.runUntilNearlyDue()
		require.Greater(s, s.stored(1, topics.WaitTopic("work", "jobs")), int64(handlerSpaceBytes*3/32), "they get an eighth")
		s.requireFinishes()
	})
}

func TestJobTableLeavesSpaceForItsDeliveries(t *testing.T) {
	runDrainSiteWith(t, 1, delaysOutput, func(s *drainSite) {
		s.isPostponed = exceedsWaitShare
		s.runUntilNearlyDue()
		require.Greater(s, s.free(1), int64(keptFreeBytes+handlerSpaceBytes/4), "the output gets half")
		s.requireFinishes()
	})
}

func TestSeveralJobTablesLeaveSpaceForTheirDeliveries(t *testing.T) {
	runDrainSiteWith(t, 1, delaysOutput, func(s *drainSite) {
		for i := range 4 {
			suffix := strconv.Itoa(i)
			output := service.JSON("results"+suffix, keyOf).KeepUntilHandled("report" + suffix)
			require.NoError(s, output.Create(s.Context(), s.app))
			s.outputs = append(s.outputs, output)
		}
		s.isPostponed = exceedsWaitShare
		s.runUntilNearlyDue()
		require.Greater(s, s.free(1), int64(keptFreeBytes+handlerSpaceBytes/32), "the output leaves an eighth, less one transaction")
		s.requireFinishes()
	})
}

// The table has used its share before the handler sends anything.
func TestFullJobTableDrainsIntoItself(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		s.kind = delayed
		s.reschedules = true
		require.Error(s, s.fill(20_000))
		s.requireDrains()
	})
}

// exceedsWaitShare selects more of the oldest jobs than the wait topic may store, so that hardly any job can be deleted.
func exceedsWaitShare(number int) bool { return number < 200 }

// runUntilNearlyDue fills the disk with small jobs, and starts the handlers. It returns shortly before the first
// postponed job or result is due.
func (s *drainSite) runUntilNearlyDue() {
	s.retryDelay = 10 * time.Minute
	s.outputDelay = 10 * time.Minute
	require.Error(s, s.fill(4000))
	s.startHandlers()
	time.Sleep(9 * time.Minute)
}
