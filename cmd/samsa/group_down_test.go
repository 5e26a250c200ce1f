package main

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestTerminalShowsMemberOfKilledBrokerAndScriptsSeeNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, script := startVirtualCluster(t, 3)
		terminal := script.onTerminal()
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 3}))
		var members sync.WaitGroup
		t.Cleanup(members.Wait)
		for _, id := range cluster.Brokers() {
			consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}})
			require.NoError(t, err)
			members.Go(func() {
				for _, err := range consumer.Records(t.Context()) {
					if err != nil { // the broker was killed, or the test has ended
						break
					}
				}
				_ = consumer.Close()
			})
		}
		require.NoError(t, cluster.WaitAssigned(t.Context(), "mail", 3))
		time.Sleep(5 * time.Second)
		commands := []string{"group show mail", "group list"}
		var before []string
		for _, command := range commands {
			before = append(before, script.mustRun(command))
		}
		require.NoError(t, cluster.Kill(3))
		time.Sleep(4 * time.Second)

		shown := terminal.mustRun("group show mail")
		require.Regexp(t, `\nmember down \(partitions move within \d+s\), members: 3`, shown)
		require.Regexp(t, ` 1 +broker 3 is down `, shown)
		require.Equal(t, 2, strings.Count(shown, " live "))
		require.Equal(t, 1, strings.Count(shown, ", down\n"), "one partition waits")
		require.Regexp(t, `mail +member down \(partitions move within \d+s\) +3 `, terminal.mustRun("group list"))
		_, status, _ := terminal.run("status")
		require.Regexp(t, `(?s)WARNING +Broker 3 is down.*DEGRADED +A replica`, status)

		for i, command := range commands {
			require.Equal(t, before[i], script.mustRun(command))
		}
		asJSON := script.mustRun("group show mail -json")
		require.Contains(t, asJSON, `"Status":"stable"`)
		require.NotRegexp(t, `Down|Session`, asJSON)
		code, _, findings := script.run("status")
		require.Equal(t, 3, code)
		require.Regexp(t, `(?s)degraded: A replica.*warning: Broker 3 is down`, findings)

		time.Sleep(30 * time.Second) // the default session timeout
		require.Regexp(t, `mail +stable +2 `, terminal.mustRun("group list"))
	})
}
