package sqloffsets

import (
	"database/sql"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestConsumerWarnsAboutDeferredSQLiteTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "rides"}))
		produceRecords(t, broker.Client(), 1)
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(10000)")
		require.NoError(t, err)
		defer db.Close()
		offsets := New(db, "billing")
		require.NoError(t, offsets.CreateTable(t.Context()))

		_, err = newConsumer(t, broker.Client(), offsets).Poll(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, broker.Close())
		require.Equal(t, 1, strings.Count(log.String(), "add _txlock=immediate to"), &log)
	})
}
