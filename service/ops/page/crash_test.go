package page_test

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

// joinInProcess runs a member of group "mail" on the client of a broker, until the test ends.
func joinInProcess(s *testSite, broker *samsa.Broker) {
	consumer, err := broker.Client().NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"letters"}, Client: "<b>"})
	require.NoError(s, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, err := range consumer.Records(s.Context()) {
			if err != nil { // the broker was killed, or the test has ended
				break
			}
		}
	}()
	s.Cleanup(func() {
		<-done
		_ = consumer.Close()
	})
}

func TestPageShowsMemberOfKilledBrokerUntilTakeover(t *testing.T) {
	sample.Heavy(t)
	for victim := samsa.BrokerID(1); victim <= 3; victim++ { // one of them is the coordinator
		withThreeBrokers(t, func(s *testSite, cluster *samsatest.Cluster) {
			s.createTopic(samsa.TopicConfig{Name: "letters", Partitions: 3})
			for _, id := range cluster.Brokers() {
				joinInProcess(s, cluster.Broker(id))
			}
			require.NoError(s, cluster.WaitAssigned(s.Context(), "mail", 3))
			require.NoError(s, cluster.Kill(victim))
			time.Sleep(4 * time.Second)

			groups := visibleText(section(s.get(200), "groups"))
			found := regexp.MustCompile(`mail member down partitions move within (\d+s) 3 `).FindStringSubmatch(groups)
			require.NotNil(s, found, groups)
			document := s.get(200, "group", "mail")
			id := strconv.Itoa(int(victim))
			require.NotContains(s, document, "stable")
			require.NotContains(s, document, "<b>")
			require.Contains(s, visibleText(section(document, "problems")), "Broker "+id+" is down or unreachable.")
			require.Contains(s, visibleText(document), " 1 broker "+id+" is down partitions move within "+found[1])
			require.Len(s, regexp.MustCompile(`<td>live`).FindAllString(document, -1), 2)
			require.Len(s, regexp.MustCompile(`>down</span>`).FindAllString(document, -1), 1, "one partition waits")
			require.Contains(s, s.get(200, "flow", ""), "member down")

			left, err := time.ParseDuration(found[1])
			require.NoError(s, err)
			memberCount := func() int {
				info, err := s.client.Group("mail").Info(s.Context())
				require.NoError(s, err)
				return len(info.Members)
			}
			time.Sleep(left - 1500*time.Millisecond)
			require.Equal(s, 3, memberCount())
			time.Sleep(1500 * time.Millisecond)
			require.Equal(s, 2, memberCount(), "the member is removed in the announced second")
			time.Sleep(15 * time.Second)
			require.Contains(s, visibleText(section(s.get(200), "groups")), "mail stable 2 ")
		})
	}
}

func TestPageShowsDeadBrokerFirstAndLinksOnlyToApplicationTopics(t *testing.T) {
	withThreeBrokers(t, func(s *testSite, cluster *samsatest.Cluster) {
		s.createTopic(topics.DeadLetters.Settings(topics.DeadLetterTopic("mail")))
		s.createTopic(topics.Requeue.Settings(topics.RequeueTopic("mail")))
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "orders"))
		require.NoError(s, cluster.Kill(3))
		time.Sleep(4 * time.Second)

		for _, view := range []string{"?", "?group=mail", "?topic=orders"} {
			problems := section(s.followLink(200, view), "problems")
			require.Regexp(s, `^warning Broker 3 is down or unreachable\..* degraded A replica is not in sync`, visibleText(problems), view)
			require.Equal(s, []string{`?topic=orders"`}, regexp.MustCompile(`\?topic=[^"]*"`).FindAllString(problems, -1), view)
		}
		groups := section(s.get(200), "groups")
		require.Contains(s, visibleText(groups), "mail under-replicated")
		require.Contains(s, groups, "This is not consumer lag.")
	})
}
