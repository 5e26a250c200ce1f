package service

import (
	"archive/zip"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
)

// The archive holds a broker's directory from the first seconds of a synctest bubble. The rides "lonely" and "stuck" have
// timers, and the inbox has an acceptance of "stuck" that has failed.
func TestProcessContinuesFromStoredTimersAndInbox(t *testing.T) {
	sample.Heavy(t)
	archive, err := zip.OpenReader("testdata/process.zip")
	require.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(noDriverTimeout - 10*time.Second)
		m := registerMatching(openFixture(t, Config{Dir: dir}))
		stop := m.goRun()
		time.Sleep(5 * time.Second)
		m.requireDecisions("stuck matched")
		time.Sleep(10 * time.Second)
		m.requireDecisions("stuck matched", "lonely canceled")
		require.NoError(t, stop())
	})
}

// The archive holds a broker's directory. Its process "sum" has counted a move of 75 in a topic with KeyHistory.
func TestProcessPausesIfItsStoredOriginIsReplaced(t *testing.T) {
	archive, err := zip.OpenReader("testdata/version-25.zip")
	require.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		s := openStockSiteOn(t, dir)
		defer s.stop()
		s.recreateInput()
		s.start()
		s.requirePaused(75)
	})
}

func openStockSiteOn(t *testing.T, dir string) *stockSite {
	broker, err := samsa.Open(t.Context(), samsa.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { broker.Close() })
	return &stockSite{T: t, isProcess: true, client: broker.Client(), input: samsa.TopicConfig{Name: "moves", KeyHistory: true}}
}
