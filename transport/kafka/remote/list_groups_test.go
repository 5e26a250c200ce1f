package remote

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProbeGroupsCoverEveryPartitionCount(t *testing.T) {
	var hashes []int32
	for _, name := range probeGroups() {
		var hash int32 // Java's String.hashCode
		for _, c := range name {
			hash = 31*hash + c
		}
		hashes = append(hashes, max(hash, -hash, 0))
	}
	for _, count := range []int32{1, 3, 50, 997, probeCount} {
		covered := make(map[int32]bool)
		for _, hash := range hashes {
			covered[hash%count] = true
		}
		require.Len(t, covered, int(count))
	}
}

// failProbes answers the lookups of probe groups, from the given one on, with a coordinator and an error code.
func (v *virtualKafka) failProbes(from int, node int32, code int16) {
	lookups := 0
	v.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		v.KeepControl()
		keys, resp := r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, r.ResponseKind().(*kmsg.FindCoordinatorResponse)
		if len(keys) != probeCount {
			return nil, nil, false
		}
		for _, key := range keys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key})
		}
		lookups++
		if lookups%2 == from%2 {
			resp.Coordinators[7].NodeID, resp.Coordinators[7].ErrorCode = node, code
		}
		return resp, nil, true
	})
}

func (v *virtualKafka) answerDescriptionsWith(code int16) {
	v.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		v.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, name := range r.(*kmsg.DescribeGroupsRequest).Groups {
			resp.Groups = append(resp.Groups, kmsg.DescribeGroupsResponseGroup{Group: name, ErrorCode: code})
		}
		return resp, nil, true
	})
}

func TestCompleteListingNeedsEveryCoordinator(t *testing.T) {
	for name, test := range map[string]struct {
		prepare  func(*virtualKafka)
		complete bool
	}{
		"healthy":       {func(*virtualKafka) {}, true},
		"denied probes": {func(v *virtualKafka) { v.answerDescriptionsWith(kerr.GroupAuthorizationFailed.Code) }, true},
		"loading":       {func(v *virtualKafka) { v.answerDescriptionsWith(kerr.CoordinatorLoadInProgress.Code) }, false},
		"offline in every other lookup": {func(v *virtualKafka) {
			v.answerDescriptionsWith(0)
			v.failProbes(2, -1, kerr.CoordinatorNotAvailable.Code)
		}, false},
		"moved during each listing": {func(v *virtualKafka) {
			v.answerDescriptionsWith(0)
			v.failProbes(2, 1, 0)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 2, func(ctx context.Context, t *testing.T, v *virtualKafka) {
				client := v.dial()
				require.NoError(t, client.Group("audit").Reset(ctx, samsa.StartLatest, "busy"))
				test.prepare(v)
				ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
				defer cancel()
				names, err := client.Groups(ctx)
				require.NoError(t, err)
				require.Equal(t, []string{"audit"}, names)
				names, err = unexported.Router(client).Groups().CompleteNames(ctx)
				if !test.complete {
					require.ErrorContains(t, err, "no working coordinator")
					return
				}
				require.NoError(t, err)
				require.Equal(t, []string{"audit"}, names)
			})
		})
	}
}

func TestGroupWithoutACoordinatorFailsTheListingOnKafka(t *testing.T) {
	if os.Getenv("SAMSA_TESTS") != "full" {
		t.Skip("needs SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	kafka := realkafka.Start(ctx, t, realkafka.Config{Brokers: 3, Properties: []string{
		"offsets.topic.replication.factor=1", "initial.broker.registration.timeout.ms=600000",
	}})
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: kafka.Addrs(), Transport: &Kafka{AcceptWeaker: true}})
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 1, Replicas: 3}))
	all := []string{"a", "b", "c"} // one in each partition, and so on each broker
	for _, name := range all {
		require.NoError(t, client.Group(name).Commit(ctx, samsa.Position{Topic: "orders"}))
	}
	groups := unexported.Router(client).Groups()
	requireAll := func() {
		names, err := groups.AllNames(ctx)
		require.NoError(t, err)
		require.Equal(t, all, names)
	}
	requireAll()

	kafka.Brokers[2].Kill()
	names, err := client.Groups(ctx) // it succeeds once the broker has been fenced
	require.NoError(t, err)
	require.Len(t, names, 2)
	limited, stop := context.WithTimeout(ctx, 10*time.Second)
	defer stop()
	_, err = groups.CompleteNames(limited)
	require.ErrorContains(t, err, "no working coordinator")

	require.NoError(t, kafka.Brokers[2].Restart(ctx))
	requireAll()
}
