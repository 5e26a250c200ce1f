package group

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
)

func (s *coordinatorDriver) joinWithPattern(member, pattern string) {
	s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Topics: []string{"a"}, Patterns: []string{pattern}, SessionMs: 3_600_000, RebalanceMs: 3_600_000})
}

func (s *coordinatorDriver) leaveGroup(member string) {
	s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Epoch: Leave})
}

func TestStoppedGroupKeepsPatternsOfItsShutdown(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.joinWithPattern("x", "old-*")
	s.joinWithPattern("y", "eu-*")
	s.joinWithPattern("z", "us-*")
	require.Empty(t, s.coordinator.dormantSpec().patterns, "running members resolve their own")
	s.leaveGroup("x")
	s.advanceClock(shutdownGap + time.Second)
	s.leaveGroup("y")
	s.advanceClock(time.Second)
	s.leaveGroup("z")
	require.Equal(t, []string{"eu-*", "us-*"}, s.coordinator.dormantSpec().patterns)
	s.reloadCoordinator()
	require.Equal(t, []string{"eu-*", "us-*"}, s.coordinator.dormantSpec().patterns)

	s.join("x", "a")
	s.leaveGroup("x")
	s.reloadCoordinator()
	require.Empty(t, s.coordinator.dormantSpec().patterns, "the next deploy has no pattern")
}

func TestPatternsSurviveCrashOfMemberAndCoordinator(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.joinWithPattern("x", "eu-*")
	s.reloadCoordinator()
	s.advanceClock(2 * time.Hour)
	require.Equal(t, []string{"eu-*"}, s.coordinator.dormantSpec().patterns)

	s.deleteCommits("", offsets.NoMember, "")
	require.Equal(t, subscriptionSpecRecord{}, s.records[len(s.records)-1], "deleted with the group")
}

func TestPatternsAreDiscardedAfterRebalanceByEarlierRelease(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.joinWithPattern("x", "eu-*")
	s.leaveGroup("x")
	isSpec := func(rec Record) bool {
		_, ok := rec.(subscriptionSpecRecord)
		return ok
	}
	skipped := slices.DeleteFunc(slices.Clone(s.records), func(rec Record) bool { return !isSpec(rec) })
	s.records = slices.DeleteFunc(s.records, isSpec)
	s.reloadCoordinator()
	s.join("y", "a")
	s.leaveGroup("y")

	s.records = append(skipped, slices.DeleteFunc(s.records, isSpec)...)
	stored := len(s.records)
	s.reloadCoordinator()
	require.Empty(t, s.coordinator.dormantSpec().patterns)
	require.Len(t, s.records, stored, "a load writes nothing")

	s.records = skipped // the earlier release has deleted the group
	s.reloadCoordinator()
	require.Equal(t, subscriptionSpecRecord{}, s.records[len(s.records)-1])
}

// Never edit the golden file: a change of format needs a new value version.
func TestSubscriptionSpecRecordsMatchGoldenFile(t *testing.T) {
	var encoded strings.Builder
	for _, rec := range []subscriptionSpecRecord{{EpochRecord{Epoch: 3, Changed: 4}, subscriptionSpec{[]string{"a*"}, 5, []namedTopic{{"b", [16]byte{6}}}}}, {}} {
		key, value := EncodeRecord("g", rec)
		fmt.Fprintf(&encoded, "%x:%x\n", key, value)
		_, decoded, err := decodeRecord(key, value)
		require.NoError(t, err)
		require.Equal(t, rec, decoded)
	}
	golden, err := os.ReadFile("testdata/golden/intent-records-1.txt")
	require.NoError(t, err)
	require.Equal(t, string(golden), encoded.String())
}
