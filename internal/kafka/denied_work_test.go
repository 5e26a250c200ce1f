package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
)

// The links between the brokers are slow, so a request that uses one takes time.
func TestRequestWithoutPermissionsReachesNoOtherBroker(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		require.NoError(t, f.Client().Group("g").Reset(t.Context(), samsa.StartEarliest, "a"))
		f.enforce()
		for _, from := range f.Brokers() {
			for _, to := range f.Brokers() {
				if from != to {
					f.Delay(from, to, 10*time.Millisecond)
				}
			}
		}
		time.Sleep(time.Second)
		topicConfig := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "a"}
		for _, req := range []kmsg.Request{
			&kmsg.CreateTopicsRequest{Version: 2, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "b"}}},
			&kmsg.CreatePartitionsRequest{ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: 9}}},
			&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"a"}},
			&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "a"}}},
			&kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{topicConfig}},
			&kmsg.AlterPartitionAssignmentsRequest{},
			&kmsg.ElectLeadersRequest{},
			&kmsg.ListGroupsRequest{},
			&kmsg.ListTransactionsRequest{},
		} {
			began := time.Now()
			f.roundTrip(req)
			assert.Zero(t, time.Since(began), kmsg.NameForKey(req.Key()))
		}
	})
}
