package handle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/internal/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
)

func TestDeadLetterIDsAreLookedUpInALargeTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const letters = maxScannedDeadLetters + 1
		topic := topics.DeadLetterTopic("mail")
		client := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: topic, Compact: true}}}).Client()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		write := func(letters ...Letter) {
			recs := make([]samsa.Record, len(letters))
			for i := range recs {
				recs[i] = letters[i].encode("mail")
				recs[i].Topic = topic
			}
			_, err := producer.SendAll(t.Context(), recs)
			require.NoError(t, err)
		}
		sent := time.Now()
		letter := func(offset samsa.Offset, value string) Letter {
			return Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Time: sent, Value: []byte(value)}}
		}
		old := make([]Letter, letters)
		for i := range old {
			old[i] = letter(samsa.Offset(i), "old")
		}
		write(old...)
		afterRestart := func(l Letter) Letter {
			x := newDeadLetterIDIndex(client, "mail", shareOf(1<<30, 1))
			require.NoError(t, x.reserveUniqueID(t.Context(), &l))
			require.Less(t, len(x.fingerprintByIDHash), 10, "it has not read the topic")
			return l
		}
		require.Zero(t, afterRestart(letter(letters, "new")).Variant, "the plain ID is free")
		require.Zero(t, afterRestart(old[7]).Variant, "a repeated record keeps its ID")

		reused := afterRestart(letter(7, "new"))
		require.NotZero(t, reused.Variant, "another record has the plain ID")
		write(reused)
		require.NoError(t, Drop(t.Context(), client, "mail", old[7]))
		require.Equal(t, reused.ID(), afterRestart(letter(7, "new")).ID())
		require.NotZero(t, afterRestart(letter(7, "newest")).Variant, "a repeated Drop would delete it")

		first, second := letter(8, "first"), letter(8, "second")
		first.Variant = deadletter.VariantOf(new(letter(8, "third")).stored().Fingerprint())
		second.Variant = first.Variant%deadletter.MaxVariant + 1
		write(first, second)
		require.NotContains(t, []int{0, first.Variant, second.Variant}, afterRestart(letter(8, "third")).Variant)
	})
}
