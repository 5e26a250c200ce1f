package upgrade

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

func TestProgressContinuesOnlyInTheNextStartOfTheSameLevel(t *testing.T) {
	saved := Progress{Level: 11, StartCount: 5, Age: time.Hour}
	require.Equal(t, Progress{11, 6, time.Hour}, saved.Resume(11, 6))
	require.Equal(t, Progress{11, 7, 0}, saved.Resume(11, 7), "after a rollback")
	require.Equal(t, Progress{12, 6, 0}, saved.Resume(12, 6), "after another upgrade")
	require.Equal(t, Progress{11, 1, 0}, Progress{}.Resume(11, 1), "without a file")
}

func TestProgressKeepsItsFileFormat(t *testing.T) {
	p := Progress{Level: 11, StartCount: 5, Age: 256}
	require.Equal(t, "0000000b"+"0000000000000005"+"0000000000000100", hex.EncodeToString(p.Encode()))
	require.Equal(t, p, DecodeProgress(p.Encode()))
	require.Zero(t, DecodeProgress(append(p.Encode(), 0)))
}

func FuzzFinalizeRequest(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 7})
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := wire.Decode[FinalizeRequest](b); err == nil {
			var w wire.Writer
			m.Layout(w.Codec())
			require.Equal(t, b[:8], w.Bytes())
		}
	})
}
