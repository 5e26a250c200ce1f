package blackbox

import (
	"archive/zip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/jobs"
)

// Each archive holds a broker's directory from the first seconds of a synctest bubble.
func TestListReadsStoredWaitTopics(t *testing.T) {
	for path, retry := range map[string]string{"../../../handle/testdata/version-9.zip": "retrying a 1", "testdata/version-16.zip": "retrying a 1 no mailbox"} {
		archive, err := zip.OpenReader(path)
		require.NoError(t, err)
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, archive))
		require.NoError(t, archive.Close())
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(30 * time.Second)
			broker, err := samsa.Open(t.Context(), samsa.Config{Dir: dir})
			require.NoError(t, err)
			defer broker.Close()
			f := &fixture{T: t, client: broker.Client()}
			require.Equal(t, []string{retry, "waiting b 0", "scheduled c 0"}, f.summary(jobs.Query{}))
		})
	}
}

func TestJobsAreListedAndCanceledAfterRestore(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail", "a behind", "b later 1h", "c dead")
		stop := f.start()
		require.True(f, f.runNow(f.job("fail").Ref))
		require.True(f, f.cancel(f.job("later").Ref))
		settle()
		stop()
		store := storetest.Memory()
		_, err := backup.Once(f.Context(), f.client, store, backup.Config{})
		require.NoError(f, err)

		f.cluster = samsatest.Start(f.T, 1)
		f.client = f.cluster.Client()
		_, err = backup.Restore(f.Context(), f.client, store, backup.RestoreConfig{})
		require.NoError(f, err)
		f.takeCalls()
		f.send("a afterGap")
		f.start()
		require.Equal(f, []string{"retrying fail 2 failure 2", "waiting behind 0", "waiting afterGap 0", "dead dead 1 rejected"}, f.summary(jobs.Query{}))
		require.True(f, f.cancel(f.job("fail").Ref))
		require.True(f, f.cancel(f.job("dead").Ref))
		time.Sleep(2 * time.Hour)
		require.Equal(f, []string{"behind", "afterGap"}, f.takeCalls())
	})
}
