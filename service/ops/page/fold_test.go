package page_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestFoldedTopicsKeepTheirSizesAndProblems(t *testing.T) {
	withThreeBrokers(t, func(s *testSite, _ *samsatest.Cluster) {
		cron, commands, leftover := topics.CronTopic("report"), topics.JobCommandTopic("orders"), topics.WaitTopic("gone", "orders")
		s.createTopic(samsa.TopicConfig{Name: leftover})
		s.createTopic(samsa.TopicConfig{Name: "report.dead"}) // the application's own
		for topic, group := range map[string]string{cron: "report", commands: topics.SchedulerGroup("orders")} {
			s.createTopic(samsa.TopicConfig{Name: topic, Replicas: 1})
			s.produceRecords(samsa.Record{Topic: topic, Value: make([]byte, 20_000)})
			require.NoError(s, s.client.Group(group).Reset(s.Context(), samsa.StartEarliest, topic))
		}

		document := s.get(200)
		require.Equal(s, []string{"orders", "report.dead", leftover}, rowKeys(document, "topics"))
		require.Equal(s, []string{"report"}, rowKeys(document, "groups"))
		require.Regexp(s, `Size 39\.\d KiB`, visibleText(document))
		require.Regexp(s, `orders one replica 19\.\d KiB`, visibleText(section(document, "topics")))
		require.Regexp(s, `report one replica .* 19\.\d KiB`, visibleText(section(document, "groups")))
		for link, folded := range map[string]string{"?group=report": cron, "?topic=orders": commands} {
			parent := s.followLink(200, link)
			require.Equal(s, []string{folded}, rowKeys(parent, "support"))
			require.Contains(s, section(parent, "problems"), folded)
			require.Contains(s, s.click(section(parent, "support"), folded), `for <a href="`+link)
		}
	})
}

func TestOverdueJobsAreShownWithTheirTopic(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.scheduleJobs("secret-id")
		time.Sleep(2 * time.Hour)
		require.Contains(s, visibleText(section(s.get(200), "topics")), "orders jobs overdue")
		document := s.get(200, "topic", "orders")
		require.Contains(s, section(document, "problems"), "no process delivers them")
		require.Contains(s, s.click(document, "Scheduler"), "runs the scheduler of")
	})
}

func TestOwnerTopicIsFoldedIntoItsState(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		owner, leftover := topics.StateOwnerTopic("orders"), topics.StateOwnerTopic("gone")
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.createTopic(samsa.TopicConfig{Name: owner})
		s.createTopic(samsa.TopicConfig{Name: leftover})
		require.ElementsMatch(s, []string{"orders", leftover}, rowKeys(s.get(200), "topics"))
		require.Equal(s, []string{owner}, rowKeys(s.get(200, "topic", "orders"), "support"))
	})
}
