package triage

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

func TestCausesPrecedeTheirSymptoms(t *testing.T) {
	// Brokers 1 to 3 vote and host "orders", broker 4 hosts "audit", and broker 5 has no role.
	problem := func(kind health.Kind, broker samsa.BrokerID, topics ...string) health.Problem {
		p := health.Problem{Kind: kind, Severity: kind.Severity(), Broker: broker}
		for _, topic := range topics {
			p.Partitions = append(p.Partitions, samsa.TopicPartition{Topic: topic})
		}
		return p
	}
	order := func(keep func(Problem) bool, problems ...health.Problem) (names []string) {
		report := health.Report{
			Problems: problems,
			Cluster:  samsa.ClusterInfo{Voters: []samsa.BrokerID{1, 2, 3}},
			Topics: []health.Topic{
				{Config: samsa.TopicConfig{Name: "audit"}, Partitions: []health.Partition{{Replicas: []samsa.BrokerID{4}}}},
				{Config: samsa.TopicConfig{Name: "orders"}, Partitions: []health.Partition{{Replicas: []samsa.BrokerID{1, 2, 3}}}},
			},
		}
		for _, p := range Select(report, keep) {
			names = append(names, fmt.Sprint(p.Kind, " ", p.Broker))
		}
		return names
	}
	all := func(Problem) bool { return true }

	crash := []health.Problem{
		problem(health.Offline, 0, "audit"), problem(health.UnderReplicated, 0, "orders"),
		problem(health.BrokerDown, 3), problem(health.BrokerDown, 4), problem(health.BrokerDown, 5), problem(health.DiskLow, 1),
	}
	require.Equal(t, []string{"broker_down 4", "offline 0", "broker_down 3", "under_replicated 0", "broker_down 5", "disk_low 1"}, order(all, crash...))
	require.Equal(t, []string{"broker_down 4", "offline 0"}, order(Problem.IsUrgent, crash...), "a selection keeps its causes")

	require.Equal(t, []string{"lost_vote 2", "broker_down 3", "no_controller 0", "broker_down 4"},
		order(all, problem(health.NoController, 0), problem(health.LostVote, 2), problem(health.BrokerDown, 3), problem(health.BrokerDown, 4)))
	require.Equal(t, []string{"disk_full 2", "disk_hung 3", "broker_down 3", "below_min_isr 0"},
		order(all, problem(health.BelowMinISR, 0, "orders"), problem(health.DiskFull, 2), problem(health.BrokerDown, 3), problem(health.DiskHung, 3)))
	require.Equal(t, []string{"damaged 4", "offline 0", "damaged 1"},
		order(all, problem(health.Offline, 0, "audit"), problem(health.Damaged, 1, "orders"), problem(health.Damaged, 4, "audit")))
}
