package log_test

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
)

func TestProducersListsOpenTransactionsFirst(t *testing.T) {
	l := openLog(t, logtest.NewDisk(log.NewMemFS()), "d", log.Config{})
	for id := range int64(3) {
		var b log.Builder
		if b.Identify(id, 5, 0); id == 0 {
			b.SetTransactional()
		}
		b.Append(100+id, nil, []byte("a"), nil)
		b.Append(100+id, nil, []byte("b"), nil)
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
	}
	want := []log.ProducerState{
		{ID: 0, Epoch: 5, LastSequence: 1, LastTimestamp: 100, TransactionFirst: 0},
		{ID: 2, Epoch: 5, LastSequence: 1, LastTimestamp: 102, TransactionFirst: -1},
		{ID: 1, Epoch: 5, LastSequence: 1, LastTimestamp: 101, TransactionFirst: -1},
	}
	require.Equal(t, want, l.Producers(10))
	require.Equal(t, want[:2], l.Producers(2))
}
