package partition

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The expected values come from the Java client 4.4.0. Kafka clients and Samsa producers must map a
// key to the same partition.
func TestMurmur2MatchesKafka(t *testing.T) {
	for _, tt := range []struct {
		key         string
		hash        int32
		of6, of1000 PartitionID
	}{
		{key: "", hash: 275646681, of6: 3, of1000: 681},
		{key: "a", hash: -1563381124, of6: 4, of1000: 524},
		{key: "21", hash: -973932308, of6: 0, of1000: 340},
		{key: "foobar", hash: -790332482, of6: 0, of1000: 166},
		{key: "order-1", hash: 1221710326, of6: 4, of1000: 326},
		{key: "\xff\x00\x80", hash: -970489390, of6: 4, of1000: 258},
	} {
		require.Equal(t, tt.hash, int32(murmur2([]byte(tt.key))), "%q", tt.key)
		p, ok := Murmur2.Partition([]byte(tt.key), 6)
		require.True(t, ok)
		require.Equal(t, tt.of6, p, "%q", tt.key)
		p, _ = Murmur2.Partition([]byte(tt.key), 1000)
		require.Equal(t, tt.of1000, p, "%q", tt.key)
	}
}

func TestKeyHashSelectsPartitionsAndRejectsUnknownFunction(t *testing.T) {
	for _, h := range []KeyHash{XXHash64, Murmur2} {
		require.NoError(t, h.Check())
		_, ok := h.Partition(nil, 6)
		require.False(t, ok, "a nil key selects no partition")
		_, ok = h.Partition([]byte("k"), 0)
		require.False(t, ok)
	}
	for _, key := range []string{"", "a", "order-1"} {
		own, _ := XXHash64.Partition([]byte(key), 1000)
		byKey, _ := ByKey.Partition([]byte(key), 1000)
		require.Equal(t, byKey, own)
	}
	require.ErrorIs(t, KeyHash(3).Check(), Unsupported)
	require.Equal(t, "xxhash64 murmur2 key hash 9", XXHash64.String()+" "+Murmur2.String()+" "+KeyHash(9).String())
}
