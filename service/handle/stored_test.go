package handle_test

import (
	"archive/zip"
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// The archive holds a broker's directory from the first seconds of a synctest bubble. The topic
// "orders" has expired, so its records exist only in the wait topic of the group "mail": "a", which has
// failed once and waits until 60 s, "b" behind it, and "c", which is scheduled for 120 s.
func TestStoredWaitTopicOfFormat9IsHandled(t *testing.T) {
	archive, err := zip.OpenReader("testdata/version-9.zip")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	require.NoError(t, archive.Close())
	synctest.Test(t, func(t *testing.T) {
		d := &eventLog{start: time.Now()}
		time.Sleep(30 * time.Second)
		broker, err := samsa.Open(t.Context(), samsa.Config{Dir: dir})
		require.NoError(t, err)
		runHandlerFor(t, t.Context(), broker.Client(), 2*time.Minute, handle.Config{}, func(ctx context.Context, rec samsa.Record) error {
			_, attempt := handle.Current(ctx)
			d.add("%s, attempt %d", rec.Value, attempt)
			return nil
		})
		require.NoError(t, broker.Close())
		require.Equal(t, []string{"60.0 a, attempt 2", "60.0 b, attempt 1", "120.0 c, attempt 1"}, d.drain())
	})
}
