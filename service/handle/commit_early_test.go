package handle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFinishedBytesMakeTheCommitterRunEarly(t *testing.T) {
	tickers := newTickers(time.Hour)
	for range 2 {
		tickers.noteFinished(earlyCommitBytes - 1)
		require.Empty(t, tickers.commit.C)
		tickers.noteFinished(1)
		require.Len(t, tickers.commit.C, 1)
		<-tickers.commit.C
	}
}
