package handle

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

func TestDivideWriteKeepsTheLastEntryOfEachKey(t *testing.T) {
	state := func(key string) samsa.Record { return samsa.Record{Key: []byte(key), Value: []byte{1}} }
	tombstone := func(key string) samsa.Record { return samsa.Record{Key: []byte(key)} }
	var payload backlog.Payload
	require.Equal(t, waitLogWrite{
		tombstones: []samsa.Record{tombstone("b"), tombstone("c")},
		others:     []samsa.Record{state("a"), state("c"), payload.Entry()},
		states:     2,
	}, divideWrite(&window.Write{
		Updates:  []samsa.Record{state("a"), state("b"), tombstone("b"), tombstone("c"), state("c")},
		Payloads: []backlog.Payload{payload},
	}))
}

func TestOnlySmallMixedWritesShareABatch(t *testing.T) {
	entries := func(size int) []samsa.Record { return []samsa.Record{{Key: make([]byte, size)}} }
	require.True(t, waitLogWrite{tombstones: entries(1), others: entries(waitLogBatchBytes - 1)}.canShareBatch())
	require.False(t, waitLogWrite{tombstones: entries(1), others: entries(waitLogBatchBytes)}.canShareBatch())
	require.False(t, waitLogWrite{tombstones: entries(1)}.canShareBatch())
	require.False(t, waitLogWrite{others: entries(1)}.canShareBatch())
}

// Otherwise the tombstone of a record's earlier copy would delete its new one.
func TestStoreWritesTombstonesBeforePayloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "wait", Compact: true}))
		l := &waitLog{router: unexported.Router(client), topic: "wait"}
		l.id, err = l.router.ResolvePartition(t.Context(), l.topic, 0)
		require.NoError(t, err)
		l.producer, err = newWaitLogProducer(client)
		require.NoError(t, err)
		defer l.producer.Close()

		for i, size := range []int{1, waitLogBatchBytes} {
			offsets, refusal, err := l.store(t.Context(), waitLogWrite{
				tombstones: []samsa.Record{{Key: []byte("k")}},
				others:     []samsa.Record{{Key: []byte("k"), Value: make([]byte, size)}},
			})
			require.NoError(t, err)
			require.NoError(t, refusal)
			require.Equal(t, []samsa.Offset{samsa.Offset(2*i + 1)}, offsets)
		}
	})
}
