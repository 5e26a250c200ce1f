package broker_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/transport"
)

// start passes a client's frame to the broker, and requires that the request waits.
func (b *testBroker) start(ctx context.Context, t *testing.T, f transport.Frame) <-chan transport.Frame {
	t.Helper()
	done := make(chan transport.Frame, 1)
	go func() {
		resp, _ := b.handler(transport.WithPeer(ctx, testPeer), "", f)
		done <- resp
	}()
	synctest.Wait()
	require.Empty(t, done)
	return done
}

func TestRevocationReachesFetchesThatWaitForRecordsOrMemory(t *testing.T) {
	const recordBytes = 100 << 10
	for _, forMemory := range []bool{false, true} {
		for _, inSession := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				b := openBroker(t)
				b.allow = func(samsa.Request) bool { return true }
				read := []partition.ReadPartition{{ID: b.createTopic(t, "rides"), Epoch: log.NoEpoch, MaxBytes: 1024}}
				f := protocol.Read.RequestFrame(partition.ReadRequest{MaxWaitMs: 900, MinBytes: 1, MaxBytes: 1024, Partitions: read})
				if inSession {
					f = protocol.ReadSession.RequestFrame(partition.SessionRequest{MaxWaitMs: 900, MaxBytes: 1024, Partitions: read})
				}
				b.enforce(t, allow(acl.Read, acl.Topic, "rides"))
				port := fetchbudget.New(recordBytes).NewClient(func() {})
				holder := port.NewReservation()
				require.True(t, holder.Charge(recordBytes))
				produce := func() { produceRaw(t, unexported.Router(b.Client()), "rides", recordBytes, 0) }
				if forMemory {
					produce()
				}
				done := b.start(fetchbudget.NewContext(t.Context(), port.NewReservation()), t, f)
				b.enforce(t)
				holder.Release()
				produce()
				data := bytes.Join((<-done).Data, nil)
				require.Less(t, len(data), recordBytes)
				require.Contains(t, string(data), "lacks the permission Read")
			})
		}
	}
}

func TestRevocationReachesAWaitingMetadataPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.createTopic(t, "wages")
		b.enforce(t, allow(acl.Read, acl.Topic, "wages"))
		synctest.Wait()
		first, _, err := b.call(t, "", protocol.MetadataPoll.RequestFrame(delta.NewView().Poll(0)))
		require.NoError(t, err)
		known, err := protocol.MetadataPoll.DecodeResponse(first.Head)
		require.NoError(t, err)
		view, err := delta.NewView().Apply(known)
		require.NoError(t, err)
		done := b.start(t.Context(), t, protocol.MetadataPoll.RequestFrame(view.Poll(900)))
		b.enforce(t)
		update, err := protocol.MetadataPoll.DecodeResponse((<-done).Head)
		require.NoError(t, err)
		view, err = view.Apply(update)
		require.NoError(t, err)
		require.NotEmpty(t, view.Head.Brokers)
		_, visible := view.Topic("wages")
		require.False(t, visible)
	})
}

func TestRevocationReachesAWaitingHeartbeat(t *testing.T) {
	for _, want := range []partition.Code{partition.OK, partition.Denied} {
		synctest.Test(t, func(t *testing.T) {
			b := openBroker(t)
			b.allow = func(samsa.Request) bool { return true }
			b.createTopic(t, "rides")
			require.NoError(t, b.Client().Group("g").Reset(t.Context(), samsa.StartEarliest, "rides")) // starts the coordinator
			topic, join := allow(acl.Read, acl.Topic, "rides"), allow(acl.Read, acl.Group, "g")
			b.enforce(t, topic, join)
			req := group.HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"rides"}}
			f, _, err := b.call(t, "", protocol.GroupHeartbeat.RequestFrame(req))
			require.NoError(t, err)
			resp, err := protocol.GroupHeartbeat.DecodeResponse(f.Head)
			require.NoError(t, err)
			require.NotNil(t, resp.Assignment)

			req.Sequence, req.Epoch, req.Version = 2, resp.Epoch, resp.Assignment.Version
			done := b.start(t.Context(), t, protocol.GroupHeartbeat.RequestFrame(req))
			if want == partition.OK {
				b.enforce(t, topic, join, allow(acl.Read, acl.Topic, "fares"))
			} else {
				b.enforce(t, topic)
			}
			resp, err = protocol.GroupHeartbeat.DecodeResponse((<-done).Head)
			require.NoError(t, err)
			require.Equal(t, want, resp.Code)
			require.Len(t, b.checkedRequests, 1, "Config.Authorize is called once")
		})
	}
}
