package page

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

func TestManyTopicsAndCausesPushNoProblemOutOfView(t *testing.T) {
	const deadBrokers = maxProblemsShown + 2
	s := new(snapshot)
	offline := health.Problem{Kind: health.Offline, Severity: health.Critical}
	for i := range 1000 {
		topic := health.Topic{
			Config:     samsa.TopicConfig{Name: fmt.Sprintf("tenant-%04d", i)},
			Partitions: []health.Partition{{Replicas: []samsa.BrokerID{samsa.BrokerID(i%deadBrokers + 1)}}},
		}
		s.Topics = append(s.Topics, topic)
		s.topics = append(s.topics, topicRow{Topic: &topic})
		offline.Partitions = append(offline.Partitions, samsa.TopicPartition{Topic: topic.Config.Name})
	}
	s.Problems = []health.Problem{offline}
	for id := range samsa.BrokerID(deadBrokers) {
		s.Problems = append(s.Problems, health.Problem{Kind: health.BrokerDown, Severity: health.Warning, Broker: id + 1})
	}

	shown := newProblemList(s, func(health.Problem) bool { return true }).Shown
	require.Len(t, shown, deadBrokers+1)
	require.Equal(t, health.BrokerDown, shown[0].Kind)
	require.Equal(t, health.Offline, shown[deadBrokers].Kind)
	require.Len(t, shown[deadBrokers].Topics, maxTopicsInProblem)
}
