package topics

import (
	"strings"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestParseNameVerifiesTheHashOfItsOwner(t *testing.T) {
	for _, want := range []string{"a.jobs", strings.Repeat("x", MaxScheduledNameBytes)} {
		for role, name := range map[Role]string{Control: ControlTopic(want), Cron: CronTopic(want), JobCommands: JobCommandTopic(want), JobTable: JobTableTopic(want)} {
			owner, got := ParseName(name)
			require.Equal(t, want, owner)
			require.Equal(t, role, got)
			_, got = ParseName("b" + name[1:])
			require.Equal(t, Application, got)
		}
		topic, _ := ParseSchedulerGroup(SchedulerGroup(want))
		require.Equal(t, want, topic)
		_, ok := ParseSchedulerGroup(want + ".schedule")
		require.False(t, ok)
	}
	require.Equal(t, "abc.commands-ba7816bf8f01cfea abc.jobs-ba7816bf8f01cfea abc.schedule-ba7816bf8f01cfea", JobCommandTopic("abc")+" "+JobTableTopic("abc")+" "+SchedulerGroup("abc"))
}

func TestCronTopicIsALeftoverOnlyWithoutItsGroup(t *testing.T) {
	cron := CronTopic("report")
	inv := NewInventory([]partition.Topic{
		{Config: partition.TopicConfig{Name: cron}},
		{Config: partition.TopicConfig{Name: DeadLetterTopic("report"), MaxBatchBytes: HandlerBatchBytes}},
	})
	require.Empty(t, inv.OfDeletedSources("report", nil))
	require.Empty(t, inv.OfStoppedGroup("report", []string{cron}))
	found := inv.OfDeletedGroup("report")
	require.Len(t, found, 2)
	require.Equal(t, []string{cron}, found[1].Names())
}
