package keystate

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
)

func TestReaderSkipsAnOpenTransactionUnlessARecordLiesBehindIt(t *testing.T) {
	withReader(t, func(f *readerFixture) {
		f.write([]byte("old"), "a")
		cfg := samsa.TransactorConfig{Producer: samsa.ProducerConfig{Partitioner: samsa.Manual}}
		tx := txtest.Begin(f, f.client, cfg, samsa.Record{Topic: "totals", Partition: f.binding.Home([]byte("a")), Key: []byte("a"), Value: []byte("open")})
		began := time.Now()
		f.requireValue([]byte("old"), "a")
		require.Less(f, time.Since(began), time.Second)

		f.write([]byte("new"), "a")
		ctx, cancel := context.WithTimeout(f.Context(), 20*time.Second)
		defer cancel()
		_, err := f.reader.Get(ctx, "a")
		require.ErrorIs(f, err, context.DeadlineExceeded)
		tx.Abort()
		f.requireValue([]byte("new"), "a")
	})
}
