package cluster

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// newFakeRouter returns a router for the brokers 1 and 2, and a topic that the first one leads.
func newFakeRouter(t *testing.T, call BrokerCallFunc) (*Router, partition.Topic) {
	v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
	r := New(v, call, v.logger)
	t.Cleanup(r.Close)
	only := []partition.BrokerID{1}
	topic := partition.Topic{ID: partition.UUID{1}, Config: partition.TopicConfig{Name: "t"}, Partitions: []*partition.State{{Leader: 1, Replicas: only, ISR: only}}}
	brokers := []partition.Broker{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}}
	_, err := v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 4, Brokers: brokers, Topics: []partition.Topic{topic}}, nil)
	require.NoError(t, err)
	return r, topic
}

func TestReportBackupSucceedsIfAnyBrokerAccepts(t *testing.T) {
	for _, tc := range []struct {
		brokers [2]string
		want    error
	}{
		{[2]string{"old", "accepts"}, nil},
		{[2]string{"hangs", "accepts"}, nil},
		{[2]string{"old", "old"}, partition.Unsupported},
		{[2]string{"old", "denies"}, partition.Denied},
		{[2]string{"old", "hangs"}, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := newFakeRouter(t, func(ctx context.Context, to partition.Broker, _ transport.Frame) (transport.Frame, error) {
				var resp protocol.BackupResponse
				switch tc.brokers[to.ID-1] {
				case "old":
					return transport.Frame{}, transport.ErrUnknownKind
				case "hangs":
					<-ctx.Done()
					return transport.Frame{}, context.Cause(ctx)
				case "denies":
					resp.Code = partition.Denied
				}
				return protocol.ReportBackup.ResponseFrame(resp, nil), nil
			})
			start := time.Now()
			require.ErrorIs(t, r.Backups().Report(t.Context(), protocol.BackupReport{Archive: "a"}), tc.want, tc.brokers)
			require.LessOrEqual(t, time.Since(start), backupReportTimeout)
			require.ErrorIs(t, r.Backups().Report(t.Context(), protocol.BackupReport{}), partition.Malformed)
		})
	}
}
