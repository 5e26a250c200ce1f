package batchheader

import (
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// encode uses franz-go and literal positions, so that it is independent of this package.
func encode(b kmsg.RecordBatch) []byte {
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

var sample = kmsg.RecordBatch{
	FirstOffset: 100, PartitionLeaderEpoch: 3, Magic: 2, Attributes: 0x14, LastOffsetDelta: 5,
	FirstTimestamp: 6, MaxTimestamp: 7, ProducerID: 8, ProducerEpoch: 9, FirstSequence: 10,
	NumRecords: 4, Records: []byte("records"),
}

func TestRewrittenHeaderEqualsKafkasEncoding(t *testing.T) {
	got, want := encode(sample), sample

	SetAttributes(got, AttrTransactional|AttrControl)
	want.Attributes = 0x30
	require.Equal(t, encode(want), got)

	SetProducerID(got, 1<<40)
	want.ProducerID = 1 << 40
	require.Equal(t, encode(want), got)

	MakeFiller(got[:Size])
	require.Equal(t, encode(kmsg.RecordBatch{
		FirstOffset: 100, PartitionLeaderEpoch: 3, Magic: 2, LastOffsetDelta: 5,
		FirstTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}), got[:Size])
}

func TestHeaderAloneGivesSizeAndChecksum(t *testing.T) {
	batch := encode(sample)
	sum := NewChecksum()
	sum.Write(batch[AttributesPos:])
	require.Equal(t, sum.Sum32(), StoredChecksum(batch[:Size]))
	require.EqualValues(t, len(batch), BatchSize(batch[:Size]))
}

func TestChecksumCoversEverythingAfterTheMagicByte(t *testing.T) {
	for i := range encode(sample) {
		batch := encode(sample)
		batch[i] ^= 1
		require.Equal(t, i <= MagicPos, ChecksumMatches(batch), "byte %d", i)
	}
}
