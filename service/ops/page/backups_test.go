package page_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
)

func TestOverviewListsBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		require.NotContains(t, s.get(200), "Backups")
		for _, r := range []protocol.BackupReport{
			{Archive: "local", Complete: true, Point: 1234, MaxAge: time.Minute},
			{Archive: "remote", MaxAge: time.Minute, Error: "<denied>"},
		} {
			require.NoError(t, unexported.Router(s.client).Backups().Report(t.Context(), r))
		}
		time.Sleep(5 * time.Second)
		require.Contains(t, visibleText(section(s.get(200), "backups")), "local up to date 5s 1,234 remote last attempt failed - - <denied>")
	})
}
