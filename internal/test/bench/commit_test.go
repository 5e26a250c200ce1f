package bench

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// BenchmarkCommit sends, polls and commits one record at a time in a group, on an in-memory broker.
// The broker's own client calls it directly. A dialed client encodes every request.
func BenchmarkCommit(b *testing.B) {
	for _, kind := range []string{"own", "dialed"} {
		b.Run(kind, func(b *testing.B) {
			ctx, network := b.Context(), transport.NewNetwork()
			broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: 1, Addr: "a", Transport: network, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}})
			require.NoError(b, err)
			defer broker.Close()
			client := broker.Client()
			if kind == "dialed" {
				client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
				require.NoError(b, err)
				defer client.Close()
			}
			require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(b, err)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Manual: true})
			require.NoError(b, err)
			one := func() {
				_, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("v")})
				require.NoError(b, err)
				recs, err := consumer.Poll(ctx, 1)
				require.NoError(b, err)
				require.NoError(b, consumer.Commit(ctx, recs...))
			}
			one() // joins the group
			b.ReportAllocs()
			for b.Loop() {
				one()
			}
		})
	}
}
