package storage

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// filesWith returns the files below dir that contain text. It skips the removed files that a
// simulated disk keeps for a power failure.
func filesWith(t *testing.T, dir, text string) (found []string) {
	synctest.Wait()
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), "~logtest") {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			found = append(found, path)
		}
		return err
	}))
	return found
}

// The partition is never empty, so its segment is never deleted as a whole.
func TestDeletedRecordLeavesAllDisksAfterAnHourOfSteadyTraffic(t *testing.T) {
	for name, restart := range map[string]bool{"running": false, "restarting": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const secret = "reset-token"
				ctx, dir := t.Context(), t.TempDir()
				queue := samsa.TopicConfig{Name: "queue", Partitions: 1, Retention: -1}
				c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Dir: dir, Topics: []samsa.TopicConfig{queue}})
				producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				replaceRecord := func(value string) {
					sent, err := producer.Send(ctx, samsa.Record{Topic: "queue", Value: []byte(value)})
					require.NoError(t, err)
					_, err = c.Client().Topic("queue").Partition(0).DeleteBefore(ctx, sent.Offset)
					require.NoError(t, err)
				}
				began := time.Now()
				replaceRecord(secret)
				for step := range 6 {
					time.Sleep(time.Until(began.Add(time.Duration(step)*10*time.Minute + 5*time.Minute)))
					replaceRecord("other")
					if restart {
						id := c.Brokers()[step%3]
						require.NoError(t, c.Kill(id))
						require.NoError(t, c.Restart(ctx, id))
					}
				}
				require.Len(t, filesWith(t, dir, secret), 3)
				time.Sleep(time.Until(began.Add(time.Hour + 30*time.Second)))
				replaceRecord("other")
				time.Sleep(10 * time.Second)
				require.Empty(t, filesWith(t, dir, secret))
			})
		})
	}
}
