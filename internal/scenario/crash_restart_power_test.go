package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
)

// The broker crashes at each of its file operations in turn, and restarts. Everything that it
// serves after the restart must survive a power failure, even though the crashed process may have
// left directory entries unsynced.
func TestDataRecoveredAfterCrashSurvivesPowerFailure(t *testing.T) {
	var calls int
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 1)
		require.NoError(t, r.runFileOperations())
		calls = r.disks[1].Mutations()
	})
	t.Logf("%d file operations", calls)
	for call := 1; call <= calls; call += calls / sample.Of(calls) {
		for _, then := range []string{"stop", "crash", "write"} {
			t.Run(fmt.Sprint(call, " ", then), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRestorableCluster(t, 1)
					r.disks[1].Crash(call)
					_ = r.runFileOperations()
					r.crash(1)

					client := r.start(1)
					var loss *rand.Rand // nil loses all unsynced data
					want := r.partitionOffsets(client)
					switch then {
					case "stop":
						require.NoError(t, r.brokers[1].Close())
					case "write":
						require.NoError(t, r.sendToPartitions(client, len(want), 1))
						want, loss = r.partitionOffsets(client), rand.New(rand.NewSource(int64(call)))
					}
					r.crash(1)
					require.NoError(t, r.disks[1].PowerFail(loss))

					client = r.start(1)
					require.Equal(t, want, r.partitionOffsets(client))
					require.NoError(t, r.sendToPartitions(client, len(want), 1))
				})
			})
		}
	}
}

// runFileOperations takes broker 1 through the operations that create, rename and remove files. It
// stops at the first error.
func (r *restorableCluster) runFileOperations() error {
	client := func() *samsa.Client { return r.brokers[1].Client() }
	open := func() error { return r.open(1) }
	stop := func() error { return r.brokers[1].Close() }
	create := func() error { return client().CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", SegmentBytes: 1 << 10}) }
	fill := func() error { return r.sendToPartitions(client(), 1, 5) }
	trim := func() error {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second) // DeleteBefore retries while the disk fails
		defer cancel()
		_, err := client().Topic("t").Partition(0).DeleteBefore(ctx, -1)
		return err
	}
	grow := func() error { return client().AddPartitions(r.ctx, "t", 2) }
	drop := func() error { return client().DeleteTopic(r.ctx, "t") }
	for _, step := range []func() error{open, create, fill, trim, grow, stop, open, fill, drop, create, fill, stop} {
		if err := step(); err != nil {
			return err
		}
		synctest.Wait()
	}
	return nil
}

// sendToPartitions sends n records to each of the given number of partitions of topic "t".
func (r *restorableCluster) sendToPartitions(client *samsa.Client, partitions, n int) error {
	for p := range partitions {
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		for i := 0; err == nil && i < n; i++ {
			_, err = producer.Send(r.ctx, samsa.Record{Topic: "t", Partition: samsa.PartitionID(p), Value: make([]byte, 400)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// partitionOffsets reads topic "t" and returns, for each partition, its log start offset followed
// by the offsets of its records.
func (r *restorableCluster) partitionOffsets(client *samsa.Client) (all [][]samsa.Offset) {
	for n := samsa.PartitionID(0); ; n++ {
		p := client.Topic("t").Partition(n)
		start, err := p.OffsetAt(r.ctx, time.UnixMilli(1))
		if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) {
			return all
		}
		require.NoError(r.t, err)
		offsets := []samsa.Offset{start}
		for rec, err := range p.Range(r.ctx, start, -1) {
			require.NoError(r.t, err)
			offsets = append(offsets, rec.Offset)
		}
		all = append(all, offsets)
	}
}
