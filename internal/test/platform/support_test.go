package platform

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// tempDir replaces t.TempDir, whose os.RemoveAll fails under Wine 8.
func tempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "samsa") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, path := range slices.Backward(pathsBelow(dir)) {
			os.Remove(path)
		}
	})
	return dir
}

// pathsBelow returns dir and everything in it that can be listed, parents first.
func pathsBelow(dir string) (paths []string) {
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		paths = append(paths, path)
		return nil
	})
	return paths
}

func openBroker(t *testing.T, cfg samsa.Config) *samsa.Broker {
	t.Helper()
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { broker.Close() })
	require.NoError(t, broker.Ready(t.Context()))
	return broker
}

func send(t *testing.T, client *samsa.Client, recs ...samsa.Record) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	_, err = producer.SendAll(t.Context(), recs)
	require.NoError(t, err)
}

// values returns the values of a topic's records, partition by partition.
func values(t *testing.T, client *samsa.Client, topic string) (all []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for _, p := range unexported.KnownPartitions(client, topic) {
		info, err := p.Info(ctx)
		require.NoError(t, err)
		for rec, err := range p.Range(ctx, info.Start, info.HighWatermark) {
			require.NoError(t, err)
			all = append(all, string(rec.Value))
		}
	}
	return all
}
