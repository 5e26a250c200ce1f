package cluster

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport"
)

// A closing consumer uses a shorter timeout if its group cannot commit. A stale view alone does not
// prove that, because the brokers may be electing a controller.
func TestCommitsBlockedByTooFewReachableReplicas(t *testing.T) {
	for _, tt := range []struct {
		name       string
		group      string
		isr        []partition.BrokerID
		outOfTouch bool
		up         []partition.BrokerID
		want       bool
	}{
		{"healthy", "g", []partition.BrokerID{1, 2, 3}, false, []partition.BrokerID{1, 2, 3}, false},
		{"ISR below MinISR", "g", []partition.BrokerID{1}, false, []partition.BrokerID{1, 2, 3}, true},
		{"controller election", "g", []partition.BrokerID{1, 2, 3}, true, []partition.BrokerID{2, 3}, false},
		{"one broker left", "g", []partition.BrokerID{1, 2, 3}, true, []partition.BrokerID{2}, true},
		{"no broker left", "g", []partition.BrokerID{1, 2, 3}, true, nil, true},
		{"no broker left, and no group", "", []partition.BrokerID{1, 2, 3}, true, nil, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
				r := New(v, func(_ context.Context, b partition.Broker, f transport.Frame) (transport.Frame, error) {
					if !slices.Contains(tt.up, b.ID) {
						return transport.Frame{}, transport.ErrGone
					}
					return f, nil
				}, v.logger)
				defer r.Close()
				_, err := v.applyMetadata(partition.Image{
					Cluster: partition.UUID{9}, Offset: 4, Controller: 1, Brokers: []partition.Broker{{ID: 1}, {ID: 2}, {ID: 3}},
					Topics: []partition.Topic{{
						ID: partition.UUID{1}, Config: partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1, MinISR: 2},
						Partitions: []*partition.State{{Replicas: []partition.BrokerID{1, 2, 3}, ISR: tt.isr, Leader: tt.isr[0]}},
					}},
				}, nil)
				require.NoError(t, err)
				v.disconnected.Store(tt.outOfTouch)
				require.Equal(t, tt.want, r.Groups().OffsetCommitsBlocked(t.Context(), tt.group))
			})
		})
	}
}
