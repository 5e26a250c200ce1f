package handle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestLetterOfIgnoresOtherRecords(t *testing.T) {
	rec := samsa.Record{Topic: "orders", Partition: 1, Offset: 2, Value: []byte("a")}
	l := Letter{Record: rec, Returns: 1, Variant: 3}
	stored := l.encode("mail")
	tombstone := samsa.Record{Key: stored.Key}
	require.Equal(t, l.ID(), letterOf(rec, stored).ID())
	require.Equal(t, l.ID(), letterOf(rec, tombstone).ID())
	for _, other := range []samsa.Record{
		{Topic: "refunds", Partition: 1, Offset: 2, Value: rec.Value},
		{Topic: "orders", Partition: 0, Offset: 2, Value: rec.Value},
		{Topic: "orders", Partition: 1, Offset: 3, Value: rec.Value},
	} {
		require.Nil(t, letterOf(other, stored))
		require.Nil(t, letterOf(other, tombstone))
	}
	rec.Value = []byte("b")
	require.Nil(t, letterOf(rec, stored))
}
