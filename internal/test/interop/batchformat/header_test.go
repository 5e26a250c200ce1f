package batchformat

import (
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/log/batchheader"
)

// encodeWithKmsg uses franz-go and literal positions, so that it is independent of package batchheader.
func encodeWithKmsg(b kmsg.RecordBatch) []byte {
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

var sampleBatch = kmsg.RecordBatch{
	FirstOffset: 100, PartitionLeaderEpoch: 3, Magic: 2, Attributes: 0x14, LastOffsetDelta: 5,
	FirstTimestamp: 6, MaxTimestamp: 7, ProducerID: 8, ProducerEpoch: 9, FirstSequence: 10,
	NumRecords: 4, Records: []byte("records"),
}

func TestRewrittenHeaderEqualsKafkasEncoding(t *testing.T) {
	got, want := encodeWithKmsg(sampleBatch), sampleBatch

	batchheader.SetAttributes(got, batchheader.AttrTransactional|batchheader.AttrControl)
	want.Attributes = 0x30
	require.Equal(t, encodeWithKmsg(want), got)

	batchheader.SetProducerID(got, 1<<40)
	want.ProducerID = 1 << 40
	require.Equal(t, encodeWithKmsg(want), got)

	batchheader.MakeFiller(got[:batchheader.Size])
	require.Equal(t, encodeWithKmsg(kmsg.RecordBatch{
		FirstOffset: 100, PartitionLeaderEpoch: 3, Magic: 2, LastOffsetDelta: 5,
		FirstTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}), got[:batchheader.Size])
}

func TestHeaderAloneGivesSizeAndChecksum(t *testing.T) {
	batch := encodeWithKmsg(sampleBatch)
	sum := batchheader.NewChecksum()
	sum.Write(batch[batchheader.AttributesPos:])
	require.Equal(t, sum.Sum32(), batchheader.StoredChecksum(batch[:batchheader.Size]))
	require.EqualValues(t, len(batch), batchheader.BatchSize(batch[:batchheader.Size]))
}

func TestChecksumCoversEverythingAfterTheMagicByte(t *testing.T) {
	for i := range encodeWithKmsg(sampleBatch) {
		batch := encodeWithKmsg(sampleBatch)
		batch[i] ^= 1
		require.Equal(t, i <= batchheader.MagicPos, batchheader.ChecksumMatches(batch), "byte %d", i)
	}
}
