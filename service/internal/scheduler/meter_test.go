package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestInstancesOfIgnoresMembersWithoutALimit(t *testing.T) {
	limited := newMeter(7).self
	members := []samsa.MemberInfo{{ID: "earlier"}, {ID: "a" + limited.memberSuffix()}, {ID: "b" + limited.memberSuffix()}, {ID: "c" + newMeter(-1).self.memberSuffix()}}
	require.Equal(t, []Instance{limited}, InstancesOf(members))
	require.Equal(t, ".max7-ff", Instance{255, 7}.memberSuffix())
}

func TestMeterCountsForEachInstanceOnlyItsOwnTopics(t *testing.T) {
	m, small := newMeter(100), Instance{1, 10}
	m.setSurveyed("a", usage{ids: 50}, nil)
	m.setSurveyed("b", usage{ids: 5}, []Instance{small})
	m.setOwned("c", 3)
	defer m.disown("c")
	m.setSurveyed("c", usage{ids: 99, unapplied: 1}, []Instance{small, m.self})
	require.Empty(t, m.admitCommand("b"))
	require.Contains(t, m.admitCommand("b"), "counts 10 ")
	require.Empty(t, m.admitCommand("a"))
	require.Empty(t, m.admit("c", 4))
	require.Contains(t, m.admit("c", 6), "counts 11 ")

	m.retain(nil)
	require.Equal(t, map[Instance]usage{small: {6, 1}, m.self: {6, 1}}, m.totals)
	require.Len(t, m.tables, 1)
}

func TestDefaultLimitCoversOtherServicesOfTheProcess(t *testing.T) {
	byDefault, configured, other := newMeter(0), newMeter(1), newMeter(-1)
	other.setOwned("a", int(byDefault.self.MaxIDs))
	require.NotEmpty(t, byDefault.admitCommand("b"))
	require.Empty(t, configured.admitCommand("b"))
	other.disown("a")
	require.Empty(t, byDefault.admitCommand("b"))
}

func TestMeterLeavesTheLastIDsToTheOwner(t *testing.T) {
	m := newMeter(maxPosted + 3)
	m.setSurveyed("orders", usage{ids: 1, unapplied: 1}, nil)
	require.True(t, m.admitPosted("orders"))
	require.False(t, m.admitPosted("orders"))
}
