package letterclaim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestLedgerRereadsOnlyForOlderOffsetsOrAnotherTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		create := func(tombstones int) {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "mail.dead", Compact: true}))
			for i := range tombstones {
				_, err := producer.Send(ctx, samsa.Record{Topic: "mail.dead", Key: fmt.Append(nil, i)})
				require.NoError(t, err)
			}
		}
		known := func(from samsa.Offset) (n int) {
			require.NoError(t, ledgerOf(client, "mail").read(ctx, from, func(_ samsa.Offset, entries map[string]entry) { n = len(entries) }))
			return n
		}
		create(20)
		require.Equal(t, 2, known(18))
		require.Equal(t, 2, known(19))
		require.Equal(t, 6, known(17), "twice as far back")
		require.Equal(t, 6, known(14))
		require.Equal(t, 20, known(5))

		time.Sleep(ledgerLifetime + time.Second)
		require.Equal(t, 1, known(19))

		require.NoError(t, client.DeleteTopic(ctx, "mail.dead"))
		create(3)
		require.Equal(t, 3, known(19))
	})
}
