package kafka

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Flink asks for an hour, and commits its last transaction when it returns from an outage.
func TestTransactionMayStayOpenForAnHourByDefault(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		described := f.expect(&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ConfigNames: []string{"transaction.max.timeout.ms"}},
		}}).(*kmsg.DescribeConfigsResponse)
		require.Equal(t, "3600000", *described.Resources[0].Configs[0].Value)

		p := testProducer{name: "sink"}
		init := p.init()
		init.TransactionTimeoutMillis = 3_600_001
		f.expect(init, errcode.InvalidTransactionTimeout)
		init.TransactionTimeoutMillis--
		p.Identity = txn.Identity{ID: f.expect(init).(*kmsg.InitProducerIDResponse).ProducerID}
		f.expect(p.produce())
		time.Sleep(59 * time.Minute)
		f.connect(Config{}, memoryBudgetBytes)
		f.expect(p.commit(5))
		require.Equal(t, "sink", string(f.Collect(t, "a", 2)[1].Value))
	})
}
