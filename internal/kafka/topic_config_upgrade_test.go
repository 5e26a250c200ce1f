package kafka

import (
	"archive/zip"
	"io/fs"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// openStoredBroker starts a broker on a directory that an earlier release has written. Its metadata
// level stays the same for ten minutes.
func openStoredBroker(t *testing.T, archive string) *samsa.Client {
	z, err := zip.OpenReader("../test/scenario/testdata/stored/" + archive)
	require.NoError(t, err)
	defer z.Close()
	disk := log.NewMemFS()
	for _, file := range z.File {
		name := path.Join("samsa", file.Name)
		require.NoError(t, disk.MkdirAll(path.Dir(name)))
		content, err := fs.ReadFile(z, file.Name)
		require.NoError(t, err)
		out, err := disk.Create(name)
		require.NoError(t, err)
		_, err = out.WriteAt(content, 0)
		require.NoError(t, err)
		require.NoError(t, out.Close())
	}
	broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
	require.NoError(t, err)
	t.Cleanup(func() { _ = broker.Close() })
	return broker.Client()
}

func TestConfigsIgnoredByOlderReleasesStayIgnoredDuringUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfigClient(t, openStoredBroker(t, "version-4-stopped.zip"))
		level := c.conn.listener.router.MetadataLevel

		plain := c.create("b", "cleanup.policy=compact,delete", "segment.ms=6e5", "delete.retention.ms=0", "min.compaction.lag.ms=0", "flush.ms=5")
		require.False(t, plain.Compact)
		require.Regexp(t, `(?s)flush.ms.*SegmentAge`, c.logged.String())
		require.Equal(t, plain, c.alter("b", "cleanup.policy=compact,delete", "segment.ms", "min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms"))
		require.Equal(t, plain, c.alter("b", c.described("b", false)...))
		c.alter("b", "cleanup.policy=compact", "max.message.bytes=2000000", "retention.ms=5")
		c.change("b", true, 0, "retention.bytes=7")
		c.change("b", false, errcode.InvalidConfig, "retention.ms=soon")
		require.ElementsMatch(t, []string{"cleanup.policy=compact", "max.message.bytes=2000000", "retention.bytes=7"}, c.described("b", true))
		require.Less(t, level(), int32(partition.LevelOfCleanupSettings))

		// Earlier releases rejected these settings, so they are never ignored.
		require.Equal(t, time.Second, c.alter("b", "segment.ms=1000").SegmentAge)
		require.True(t, c.create("c", "cleanup.policy=compact,delete", "min.compaction.lag.ms=5").CompactAndDelete)
		c.alter("c", "min.compaction.lag.ms=172800000")
		c.alter("b", "segment.ms")
		require.ElementsMatch(t, []string{"cleanup.policy=compact,delete", "min.compaction.lag.ms=172800000"}, c.described("c", true))
		require.EqualValues(t, partition.LevelOfCleanupSettings, level())
	})
}

func TestConfigsThatOlderReleasesRejectRaiseTheMetadataLevel(t *testing.T) {
	for _, tt := range []struct {
		setting string
		create  bool
	}{
		{"compression.type=lz4", true},
		{"message.timestamp.type=LogAppendTime", true},
		{"cleanup.policy=", true},
		{"flush.ms=5", false},
		{"cleanup.policy=delete", false},
		{"max.message.bytes=1000", false},
		{"segment.bytes=2000000", false},
		{"message.timestamp.after.max.ms=5", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := newConfigClient(t, openStoredBroker(t, "version-4-stopped.zip")), "fares"
			if tt.create {
				topic = "new"
				c.create(topic, tt.setting)
			} else {
				c.alter(topic, tt.setting)
			}
			require.Contains(t, c.described(topic, true), tt.setting)
			require.EqualValues(t, partition.LevelOfKafkaConfigs, c.conn.listener.router.MetadataLevel(), tt.setting)
		})
	}
}
