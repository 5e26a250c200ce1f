package backupcmd

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
)

func TestUnknownTopicIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer broker.Close()
		var stderr strings.Builder
		m := &monitor{con: &cli.Console{Err: &stderr}}
		cfg := backup.Config{Topics: []string{"typo"}, Logger: m.logger(slog.LevelWarn)}
		warnOfUnknownTopics(m.con, broker.Client(), &cfg)
		require.Contains(t, stderr.String(), "-topics has typo, which matches no topic")
		for reminders := range 2 {
			_, err = backup.Once(t.Context(), broker.Client(), backup.Dir(t.TempDir()), cfg)
			require.NoError(t, err)
			require.Equal(t, 1+reminders, strings.Count(stderr.String(), "matches no topic"))
		}
	})
}
