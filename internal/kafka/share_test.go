package kafka

import (
	"archive/zip"
	"io/fs"
	"path"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"

	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

func shareFetchRequest(l *Listener, topic string, epoch int32) *kmsg.ShareFetchRequest {
	t, _ := l.router.View.Topic(topic)
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: new("mail"), MemberID: new("a"), ShareSessionEpoch: epoch, MaxWaitMillis: 500, MaxBytes: 1 << 20, MaxRecords: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: t.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
}

// acquiredRanges returns the first offset, the last offset and the delivery count of each range.
func acquiredRanges(t *testing.T, resp kmsg.Response) (all [][3]int64) {
	fetched := resp.(*kmsg.ShareFetchResponse)
	require.Zero(t, fetched.ErrorCode)
	for _, topic := range fetched.Topics {
		for _, r := range topic.Partitions[0].AcquiredRecords {
			all = append(all, [3]int64{r.FirstOffset, r.LastOffset, int64(r.DeliveryCount)})
		}
	}
	return all
}

func TestShareFetchWithoutMemoryUsesUpNoDelivery(t *testing.T) {
	withOversizedRecord(t, func(t *testing.T, f *wireFixture, _ *strings.Builder) {
		f.roundTrip(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "mail", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "a", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		}})
		release, began := f.holdOversizedTurn(), time.Now()
		for epoch := range int32(3) {
			require.Empty(t, acquiredRanges(t, f.roundTrip(shareFetchRequest(f.listener, "a", epoch))))
		}
		require.GreaterOrEqual(t, time.Since(began), 2*time.Second, "the client must not spin")
		release()
		require.Equal(t, [][3]int64{{1, 1, 1}}, acquiredRanges(t, f.roundTrip(shareFetchRequest(f.listener, "a", 3))))
	})
}

func TestShareSessionsKeepToTheirLimitAndEndWithTheirConnection(t *testing.T) {
	sessions, first, second := &shareSessions{maxWeight: 2*shareSessionWeight + 1}, new(conn), new(conn)
	begin := func(c *conn, member string, epoch int32, want int16) *shareSession {
		s, code := sessions.begin(c, shareSessionKey{"mail", member}, epoch)
		require.Equal(t, want, code)
		return s
	}
	old := begin(first, "a", 0, 0)
	require.True(t, sessions.setPartitions(old, make([]partition.ID, 1)))
	begin(second, "a", 1, errcode.InvalidShareSessionEpoch)
	replacement := begin(second, "a", 0, 0)
	require.False(t, sessions.setPartitions(replacement, make([]partition.ID, 1)))
	require.False(t, sessions.end(replacement, true))
	begin(second, "b", 0, errcode.ShareSessionLimitReached)

	require.Empty(t, sessions.disconnect(first), "a request is using it")
	require.True(t, sessions.end(old, true))
	require.Same(t, replacement, begin(first, "a", 1, 0))
	require.False(t, sessions.end(replacement, true))
	require.Equal(t, []*shareSession{replacement}, sessions.disconnect(second))
	begin(second, "a", 2, errcode.ShareSessionNotFound)
	require.Zero(t, sessions.weight+len(sessions.current)+len(sessions.byOwner))
}

// In partition 0 of "rides", member "a" has released offset 0, accepted 1, rejected 2, and acquired the rest.
func TestShareGroupOfFormat19Continues(t *testing.T) {
	for _, archive := range []string{"version-19-stopped.zip", "version-19-killed.zip"} {
		synctest.Test(t, func(t *testing.T) {
			c := newConfigClient(t, openStoredBroker(t, archive)).conn
			resp, code, _ := c.callShareGroup(t.Context(), share.Request{Op: share.Heartbeat, Group: "mail", MemberID: "a", Member: share.Member{Epoch: 1}})
			require.Zero(t, code)
			require.Equal(t, "earliest,,,3", resp.Settings.String())
			require.Equal(t, [][3]int64{{0, 0, 2}, {3, 9, 1}}, acquiredRanges(t, c.handleShareFetch(t.Context(), shareFetchRequest(c.listener, "rides", 0))))
		})
	}
}

// openStoredBroker starts a broker on a directory that an earlier release has written.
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
