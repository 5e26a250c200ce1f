package remote

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCopyGivesHandlerTopicsTheMinISROfTheTargetTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(kfake.VirtualNetwork)
		_, addrs := startFakeKafka(t, kfake.NumBrokers(3), kfake.Ports(9092, 9093, 9094), kfake.ListenFn(network.Listen))
		f := newWaitingFixture(t, copyTarget{addrs, func() transport.Transport {
			return &Kafka{AcceptWeaker: true, Options: []kgo.Opt{kgo.Dialer(network.DialContext)}}
		}}, 3)
		sendEach(t, f.from, keyedRecord("mail.dead", "letter"))
		require.NoError(t, f.to.AlterTopic(t.Context(), samsa.TopicConfig{Name: "jobs", MinISR: 3}))
		require.NoError(t, f.copy())
		require.Equal(t, f.want, f.handleInTarget()) // creates mail.again
		for _, name := range []string{"mail.dead", "mail.again", topics.WaitTopic("mail", "jobs")} {
			info, err := f.to.Topic(name).Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, 3, info.Config.MinISR, name)
		}
	})
}
