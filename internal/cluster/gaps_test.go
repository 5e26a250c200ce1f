package cluster

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// batchAt returns the batch at an offset of a log that has one record per batch outside the gaps.
func batchAt(at log.Offset, gaps []offsetRange) log.Batch {
	const crcPos, attributesPos, lastOffsetDeltaPos, countPos, lengthPos = 17, 21, 23, 57, 8
	var builder log.Builder
	builder.Append(0, nil, nil, nil)
	b := builder.Build()
	for _, gap := range gaps {
		if gap.from <= at && at < gap.to {
			at, b = gap.from, b[:log.BatchOverhead]
			binary.BigEndian.PutUint32(b[lengthPos:], log.BatchOverhead-lengthPos-4)
			binary.BigEndian.PutUint32(b[lastOffsetDeltaPos:], uint32(gap.size()-1))
			binary.BigEndian.PutUint32(b[countPos:], 0)
			binary.BigEndian.PutUint32(b[crcPos:], crc32.Checksum(b[attributesPos:], crc32.MakeTable(crc32.Castagnoli)))
		}
	}
	b.Place(at, 0)
	return b
}

func TestFindGapsTakesFewReads(t *testing.T) {
	const m, g = 1_000_000, 1_000_000_000
	for _, tc := range []struct {
		name  string
		end   log.Offset
		gaps  []offsetRange
		reads int
	}{
		{"a short range", MinGap - 1, nil, 0},
		{"only records", 5 * g, nil, 2},
		{"only a gap", g, []offsetRange{{0, g}}, 1},
		{"many records on both sides", g + 9*m, []offsetRange{{5 * m, g + 5*m}}, 3},
		{"records in the middle of two gaps", 2*g + 11, []offsetRange{{0, g}, {g + 11, 2*g + 11}}, 3},
		{"many records before two gaps", 2*g + 9*m, []offsetRange{{8 * m, g + 8*m}, {g + 9*m, 2*g + 9*m}}, 4},
	} {
		reads := 0
		r, topic := newFakeRouter(t, func(_ context.Context, _ partition.Broker, f transport.Frame) (transport.Frame, error) {
			reads++
			req, err := protocol.Read.DecodeRequest(f.Head)
			require.NoError(t, err)
			resp := partition.ReadResponse{Partitions: []partition.ReadAnswer{{HighWatermark: tc.end}}}
			return protocol.Read.ResponseFrame(resp, [][]byte{batchAt(req.Partitions[0].From, tc.gaps)}), nil
		})
		require.Equal(t, tc.gaps, r.Gaps().findGaps(t.Context(), "t", partition.ID{Topic: topic.ID}, offsetRange{0, tc.end}), tc.name)
		require.Equal(t, tc.reads, reads, tc.name)
	}
}
