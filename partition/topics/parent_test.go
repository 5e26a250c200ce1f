package topics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestParentOfProcessTopicsIsItsGroup(t *testing.T) {
	timers, exists := TimerTopic("matching"), func(string) bool { return true }
	parentOf := func(name string, groupExists bool) Parent {
		parent, _ := ParentOf(partition.TopicConfig{Name: name}, exists, func(group string) bool { return groupExists && group == "matching" })
		return parent
	}
	for _, name := range []string{InboxTopic("matching"), timers, JobCommandTopic(timers), JobTableTopic(timers)} {
		require.Equal(t, Parent{Group: "matching"}, parentOf(name, true), name)
	}
	require.Equal(t, Parent{}, parentOf(timers, false))
	require.Equal(t, Parent{Topic: timers}, parentOf(JobTableTopic(timers), false))
	require.Equal(t, Parent{Topic: "matching.dead"}, parentOf(JobTableTopic("matching.dead"), true))
}
