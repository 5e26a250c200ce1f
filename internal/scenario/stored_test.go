package scenario

import (
	"archive/zip"
	"context"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// The directories in testdata/stored were written by brokers of each format version; see
// docs/formats.md. For each version, one broker was stopped with Shutdown, and one was killed while
// a group member was active. Both directories hold topic "rides" with 20 records in two partitions,
// the compacted topic "fares", and group "payment", which has committed four records of each
// partition. In version 3 the group's member has an InstanceID. In version 4 "rides" uses Kafka's
// key hash. Version 5 adds the topic "tips", which has all lifecycle settings and whose log starts
// inside its only batch.
//
// Every later release must open them. Each new format version adds two directories.
func TestDirectoriesOfEarlierReleasesOpen(t *testing.T) {
	files, err := filepath.Glob("testdata/stored/*.zip")
	require.NoError(t, err)
	require.Len(t, files, 10)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				disk := unzipToMemFS(t, file)
				for range 2 { // the second Open sees the directory as this release left it
					broker, err := samsa.Open(ctx, samsa.Config{FS: disk})
					require.NoError(t, err)
					requireStoredData(ctx, t, broker.Client())
					info, err := broker.Client().Topic("rides").Info(ctx)
					require.NoError(t, err)
					require.Equal(t, strings.Contains(file, "version-4"), info.Config.KeyHash == samsa.Murmur2)
					if strings.Contains(file, "version-5") {
						requireTipsTopic(ctx, t, broker.Client())
					}
					require.NoError(t, broker.Shutdown(ctx))
				}
			})
		})
	}
}

func requireStoredData(ctx context.Context, t *testing.T, client *samsa.Client) {
	t.Helper()
	for p := range samsa.PartitionID(2) {
		n := 0
		for rec, err := range client.Topic("rides").Partition(p).Records(ctx, 0) {
			require.NoError(t, err)
			i := 2*n + int(p)
			require.Equal(t, samsa.Offset(n), rec.Offset)
			require.Equal(t, fmt.Sprint("zone ", i%3), string(rec.Key))
			require.Equal(t, fmt.Sprint("ride ", i), string(rec.Value))
			require.Equal(t, time.UnixMilli(1_700_000_000_000).Add(time.Duration(i)*time.Second), rec.Time)
			require.Equal(t, []samsa.Header{{Key: "n", Value: []byte{byte(i)}}}, rec.Headers)
			if n++; n == 10 {
				break
			}
		}
	}
	newest := make(map[string]string)
	for rec, err := range client.Topic("fares").Partition(0).Records(ctx, 0) {
		require.NoError(t, err)
		newest[string(rec.Key)] = string(rec.Value)
		if rec.Offset == 19 {
			break
		}
	}
	require.Equal(t, map[string]string{"zone 0": "18", "zone 1": "19", "zone 2": "17"}, newest)

	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "payment", Topics: []string{"rides"}, Manual: true})
	require.NoError(t, err)
	defer consumer.Close()
	first := make(map[samsa.PartitionID]samsa.Offset)
	for rec, err := range consumer.Records(ctx) {
		require.NoError(t, err)
		if _, seen := first[rec.Partition]; !seen {
			first[rec.Partition] = rec.Offset
		}
		if len(first) == 2 {
			break
		}
	}
	require.Equal(t, map[samsa.PartitionID]samsa.Offset{0: 4, 1: 4}, first)
}

func requireTipsTopic(ctx context.Context, t *testing.T, client *samsa.Client) {
	t.Helper()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{ // fails if a setting differs
		Name: "tips", CompactAndDelete: true,
		SegmentAge: time.Hour, MinCompactionLag: 2 * time.Hour, MaxCompactionLag: 3 * time.Hour, TombstoneRetention: 4 * time.Hour,
	}))
	part := client.Topic("tips").Partition(0)
	info, err := part.Info(ctx)
	require.NoError(t, err)
	var values []string
	for rec, err := range part.Range(ctx, info.Start, -1) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	require.Equal(t, []string{"15", "16", "17", "18", "19"}, values)
}

// unzipToMemFS returns an in-memory file system that holds the files of a zip archive, in the
// directory that a broker uses when Config.Dir is empty.
func unzipToMemFS(t *testing.T, archive string) log.FS {
	t.Helper()
	disk := log.NewMemFS()
	z, err := zip.OpenReader(archive)
	require.NoError(t, err)
	defer z.Close()
	for _, file := range z.File {
		name := path.Join("samsa", file.Name)
		require.NoError(t, disk.MkdirAll(path.Dir(name)))
		in, err := file.Open()
		require.NoError(t, err)
		text, err := io.ReadAll(in)
		require.NoError(t, err)
		out, err := disk.Create(name)
		require.NoError(t, err)
		_, err = out.WriteAt(text, 0)
		require.NoError(t, err)
		require.NoError(t, out.Close())
	}
	return disk
}
