package handle

import (
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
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

func TestDeadLetterIDIndexNoticesALogThatHasRegrown(t *testing.T) {
	cfg := samsa.TopicConfig{Name: topics.DeadLetterTopic("mail"), Compact: true, Durability: samsa.Unsynced}
	for name, loseRecords := range map[string]func(*testing.T, *samsatest.Cluster){
		"recreated": func(t *testing.T, c *samsatest.Cluster) {
			require.NoError(t, c.Client().DeleteTopic(t.Context(), cfg.Name))
			require.NoError(t, c.Client().CreateTopic(t.Context(), cfg))
		},
		"truncated": func(t *testing.T, c *samsatest.Cluster) {
			require.NoError(t, c.Kill(1))
			require.NoError(t, c.Disk(1).PowerFailKeeping(0, rand.New(rand.NewSource(1))))
			require.NoError(t, c.Restart(t.Context(), 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{cfg}})
				x := newDeadLetterIDIndex(c.Client(), "mail", shareOf(1<<30, 1))
				variantAt := func(offset samsa.Offset) int {
					l := Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Value: []byte("own")}}
					require.NoError(t, x.reserveUniqueID(t.Context(), &l))
					return l.Variant
				}
				writeAsOtherMember := func(offset samsa.Offset) {
					producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					defer producer.Close()
					l := Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Value: []byte("other")}}
					rec := l.encode("mail")
					rec.Topic = cfg.Name
					rec, err = producer.Send(t.Context(), rec)
					require.NoError(t, err)
					require.Zero(t, rec.Offset)
				}
				writeAsOtherMember(1)
				require.NotZero(t, variantAt(1))
				loseRecords(t, c)
				writeAsOtherMember(2)
				require.NotZero(t, variantAt(2), "it would overwrite the other member's dead letter")
				require.Zero(t, variantAt(1), "a member with a new index would choose the plain ID")
			})
		})
	}
}
