package health_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

func TestDeadLettersAreCountedAgainOnlyAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		dead := topics.DeadLetters.Settings(topics.DeadLetterTopic("mail"))
		client := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{dead, {Name: "orders"}}, Broker: samsa.Config{
			Authorize: func(r samsa.Request) error {
				if r.Operation == samsa.OpRead && r.Topic == dead.Name {
					reads.Add(1)
				}
				return nil
			},
		}}).Client()
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		for n := 1; n <= 2; n++ {
			rec := samsa.Record{Topic: dead.Name}
			rec.Key, rec.Value, rec.Headers = (&deadletter.Letter{Topic: "orders", Offset: samsa.Offset(n)}).Encode("mail")
			_, err := producer.Send(t.Context(), rec)
			require.NoError(t, err)
			for _, changed := range []bool{true, false} {
				reads.Store(0)
				require.Equal(t, n, health.Check(t.Context(), health.Config{Client: client}).Groups[0].DeadLetters)
				require.Equal(t, changed, reads.Swap(0) > 0)

				counts, err := jobs.Count(t.Context(), client, "mail")
				require.NoError(t, err)
				require.Equal(t, n, counts.Dead)
				require.Equal(t, changed, reads.Load() > 0)
			}
		}
	})
}
