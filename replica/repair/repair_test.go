package repair

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestCoverageNeedsAllDamagedAndCompactedOffsets(t *testing.T) {
	for name, tc := range map[string]struct {
		logStart, compacted, start, end log.Offset
		covered                         bool
	}{
		"exact":                 {start: 10, end: 40, covered: true},
		"starts late":           {start: 11, end: 40},
		"ends early":            {start: 10, end: 39},
		"partly deleted":        {logStart: 15, start: 15, end: 40, covered: true},
		"all deleted":           {logStart: 40, covered: true},
		"behind compaction":     {compacted: 50, end: 49},
		"level with compaction": {compacted: 50, end: 50, covered: true},
	} {
		m := Response{Damage: []log.DamagedRange{{First: 10, Next: 20}, {First: 30, Next: 40}}, Start: tc.logStart, CompactedBelow: tc.compacted}
		require.Equal(t, tc.covered, m.CheckCoverage(tc.start, tc.end) == nil, name)
	}
}

func TestHistoryMatchesByCheckOrByEpochOfLastRecord(t *testing.T) {
	epochAt := func(off log.Offset) (log.Epoch, bool) { return 2, off < 10 }
	require.True(t, History{CheckedIn: 3, LastEpoch: 7}.Matches(3, epochAt), "a restore changes the epochs")
	require.True(t, History{CheckedIn: log.NoEpoch, LastEpoch: 2}.Matches(3, epochAt))
	require.False(t, History{CheckedIn: 2, LastEpoch: 1}.Matches(3, epochAt))
	require.False(t, History{CheckedIn: log.NoEpoch, LastOffset: 10, LastEpoch: 2}.Matches(log.NoEpoch, epochAt))
}

func TestMessagesKeepTheirEncoding(t *testing.T) {
	d := log.DamagedRange{First: 3, Next: 4}
	const encodedRange = "0000000000000003" + "0000000000000004"

	req, w := Request{partition.ID{Topic: partition.UUID{1}, Partition: 2}, d, History{5, 6, 7, 0}}, wire.NewWriter(nil)
	req.Layout(w.Codec())
	require.Equal(t, "01000000000000000000000000000000"+"00000002"+encodedRange+"00000005"+"0000000000000006"+"00000007", hex.EncodeToString(w.Bytes()))
	gotReq, err := wire.Decode[Request](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, req, gotReq)

	req.History.LastHash, w = 1<<63+1, wire.NewWriter(nil)
	req.Layout(w.Codec())
	gotReq, err = wire.Decode[Request](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, req, gotReq)

	resp, w := Response{1, "a", []log.DamagedRange{d}, 5, 6}, wire.NewWriter(nil)
	resp.Layout(w.Codec())
	require.Equal(t, "0001"+"0161"+"0000000000000005"+"0000000000000006"+"01"+encodedRange, hex.EncodeToString(w.Bytes()))
	gotResp, err := wire.Decode[Response](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, resp, gotResp)
}
