package health_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

// setUpDeadLetterTopic creates the group "mail", and counts the requests that read its dead letters.
func setUpDeadLetterTopic(t *testing.T) (*samsa.Client, *atomic.Int64) {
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
	return client, &reads
}

func deadLetterRecord(offset int) samsa.Record {
	rec := samsa.Record{Topic: topics.DeadLetterTopic("mail")}
	rec.Key, rec.Value, rec.Headers = (&deadletter.Letter{Topic: "orders", Offset: samsa.Offset(offset)}).Encode("mail")
	return rec
}

func TestDeadLettersAreCountedAgainOnlyAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, reads := setUpDeadLetterTopic(t)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		for n := 1; n <= 2; n++ {
			_, err := producer.Send(t.Context(), deadLetterRecord(n))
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

func TestDeletedDeadLettersOfALargeTopicAreNotRead(t *testing.T) {
	sample.Heavy(t)
	const indexedFrom = 4097 // offsets
	for name, test := range map[string]struct {
		stored, dropped int
		foreign         bool // the records are an application's
		want            int
		scans           bool
	}{
		"all dropped":        {stored: 5000, dropped: 5000},
		"the oldest remains": {stored: 5000, dropped: 4999, want: 1},
		"as many as count":   {stored: 5000, dropped: 4000, want: 1000},
		"more than count":    {stored: 5000, dropped: 3999, want: 1001},
		"smallest index":     {stored: indexedFrom - 11, dropped: 10, want: indexedFrom - 21},
		"largest scan":       {stored: indexedFrom - 12, dropped: 10, want: indexedFrom - 22, scans: true},
		"none dropped":       {stored: 5000, want: 5000, scans: true},
		"foreign records":    {stored: 5000, foreign: true, scans: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, reads := setUpDeadLetterTopic(t)
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				defer producer.Close()
				recs, letters := make([]samsa.Record, test.stored), make([]handle.Letter, test.stored)
				for i := range recs {
					recs[i] = deadLetterRecord(i)
					letters[i], _ = handle.ParseLetter(recs[i])
					if test.foreign {
						recs[i].Value, recs[i].Headers = []byte("a"), nil
					}
				}
				_, err = producer.SendAll(t.Context(), recs)
				require.NoError(t, err)
				require.NoError(t, handle.Drop(t.Context(), client, "mail", letters[test.stored-test.dropped:]...))

				reads.Store(0)
				group := health.Check(t.Context(), health.Config{Client: client}).Groups[0]
				require.Equal(t, min(test.want, 1000), group.DeadLetters)
				require.Equal(t, test.want > 1000, group.MoreDeadLetters)
				require.Equal(t, test.scans, reads.Swap(0) > 1)

				counts, err := jobs.Count(t.Context(), client, "mail")
				require.NoError(t, err)
				require.Equal(t, test.want, counts.Dead)
				require.Equal(t, test.scans, reads.Swap(0) > 1)

				page, err := jobs.List(t.Context(), client, "mail", jobs.Query{State: jobs.Dead})
				require.NoError(t, err)
				require.Len(t, page.Jobs, min(test.want, 100))
				listed := 0
				for _, err := range handle.NewestLetters(t.Context(), client, "mail") {
					require.NoError(t, err)
					listed++
				}
				require.Equal(t, test.want, listed)
				require.Equal(t, test.dropped == test.stored, reads.Load() == 2, "each has only asked the index")
			})
		})
	}
}
