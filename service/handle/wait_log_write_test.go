package handle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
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
