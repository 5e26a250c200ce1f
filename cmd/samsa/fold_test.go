package main

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

func TestSupportingTopicsAreFoldedOnlyForPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openLocalBroker(t, t.TempDir())
		wait, table, scheduler := topics.WaitTopic("mail", "orders"), topics.JobTableTopic("orders"), topics.SchedulerGroup("orders")
		for _, name := range []string{"orders", wait, table} {
			b.mustRun("topic create "+name, "")
		}
		require.Contains(t, b.mustRun("topic list -wide", ""), wait, "its group does not exist")
		require.NoError(t, b.Client().Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		require.NoError(t, b.Client().Group(scheduler).Reset(t.Context(), samsa.StartEarliest, table))

		require.Regexp(t, `^TOPIC.*\norders .*\nand 2 supporting topics with 0 B;`, b.mustRun("topic list -wide", ""))
		require.Equal(t, wait+"\norders\n"+table+"\n", b.mustRun("topic list", ""))
		require.Contains(t, b.mustRun("topic list -wide -all", ""), wait)
		require.NotContains(t, b.mustRun("group list -wide", ""), scheduler)
		require.Contains(t, b.mustRun("group list -wide -all", ""), scheduler)
		require.Equal(t, "mail\n"+scheduler+"\n", b.mustRun("group list", ""))
		for command, folded := range map[string]string{"group show mail": wait, "topic show orders": table} {
			require.Regexp(t, `PROBLEM\n`+folded+` .* jobs.* 0 B +-\n$`, b.mustRun(command+" -wide", ""))
			require.NotContains(t, b.mustRun(command, ""), folded)
		}
	})
}

func TestTopicsOfAProcessAreFoldedUnderItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openLocalBroker(t, t.TempDir())
		inbox, timers := topics.InboxTopic("matching"), topics.TimerTopic("matching")
		own := []string{inbox, timers, topics.JobCommandTopic(timers), topics.JobTableTopic(timers)}
		for _, name := range own {
			b.mustRun("topic create "+name, "")
		}
		require.NoError(t, b.Client().Group("matching").Reset(t.Context(), samsa.StartEarliest, inbox))
		require.NoError(t, b.Client().Group(topics.SchedulerGroup(timers)).Reset(t.Context(), samsa.StartEarliest, own[2]))

		require.NotContains(t, b.mustRun("topic list -wide", ""), "matching")
		require.NotContains(t, b.mustRun("group list -wide", ""), timers)
		for _, name := range own {
			require.Contains(t, b.mustRun("group show matching -wide", ""), "\n"+name+" ")
		}
	})
}
