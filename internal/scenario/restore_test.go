package scenario

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

const testMark = "point 7"

// archivedBatches returns one batch of two records for each of the given offsets. A record's key is
// "k", its value is its offset, and its time is 1970 plus its offset modulo 1000 in milliseconds.
func archivedBatches(firsts ...samsa.Offset) (data []byte) {
	for _, first := range firsts {
		var b log.Builder
		for off := first; off < first+2; off++ {
			b.Append(int64(off%1000), []byte("k"), fmt.Append(nil, off), nil)
		}
		batch := b.Build()
		batch.Place(first, 99)
		data = append(data, batch...)
	}
	return data
}

// A restoringTopic is partition 0 of a topic that has testMark.
type restoringTopic struct {
	t      *testing.T
	ctx    context.Context
	router *cluster.Router
	id     partition.ID
}

func beginRestore(ctx context.Context, t *testing.T, client *samsa.Client, cfg samsa.TopicConfig) restoringTopic {
	t.Helper()
	router := cluster.Of(client).Router
	id, err := router.RestoreTopic(ctx, partition.RestoreTopicRequest{Config: cfg, Mark: testMark})
	require.NoError(t, err)
	return restoringTopic{t, ctx, router, partition.ID{Topic: id}}
}

func (r restoringTopic) tryLoad(req partition.LoadRequest, batches []byte) (samsa.Offset, error) {
	req.ID, req.Mark = r.id, testMark
	return r.router.Load(r.ctx, req, batches)
}

func (r restoringTopic) load(req partition.LoadRequest, firsts ...samsa.Offset) samsa.Offset {
	r.t.Helper()
	end, err := r.tryLoad(req, archivedBatches(firsts...))
	require.NoError(r.t, err)
	return end
}

func (r restoringTopic) commit(group string, offset samsa.Offset) error {
	return r.router.CommitRestored(r.ctx, group, testMark, []offsets.PartitionCommit{{ID: r.id, Offset: offset}})
}

func (r restoringTopic) finish() {
	r.t.Helper()
	require.NoError(r.t, r.router.FinishRestore(r.ctx, testMark))
}

// requireOffsets checks the offsets of all records in partition 0 of a topic.
func requireOffsets(ctx context.Context, t *testing.T, client *samsa.Client, topic string, want ...samsa.Offset) {
	t.Helper()
	p := client.Topic(topic).Partition(0)
	info, err := p.Info(ctx)
	require.NoError(t, err)
	got, err := rangeOffsets(ctx, p, info.Start, -1)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func forOneAndThreeBrokers(t *testing.T, run func(ctx context.Context, t *testing.T, c *samsatest.Cluster)) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " brokers"), func(t *testing.T) { withCluster(t, n, run) })
	}
}

func TestRestoreKeepsOffsetsAndCoversHoles(t *testing.T) {
	forOneAndThreeBrokers(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		const far, gap = 40_000_000_000, 1_000_000_000
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic})
		require.Equal(t, map[partition.UUID]string{r.id.Topic: testMark}, r.router.RestoreMarks())
		require.EqualValues(t, 0, r.load(partition.LoadRequest{Follows: 1, End: 50}, 10), "the request does not follow the log")
		require.EqualValues(t, 22, r.load(partition.LoadRequest{}, 10, 12, 20))
		require.EqualValues(t, 22, r.load(partition.LoadRequest{}, 10, 12), "a repeat")
		require.EqualValues(t, far+gap, r.load(partition.LoadRequest{Follows: 14, End: far + gap, Start: 11}, 20, far))
		r.finish()
		r.finish()
		require.Empty(t, r.router.RestoreMarks())

		sendToPartition(ctx, t, c.Client(), ordersTopic, 0, "new")
		requireOffsets(ctx, t, c.Client(), ordersTopic, 11, 12, 13, 20, 21, far, far+1, far+gap)
		_, err := r.tryLoad(partition.LoadRequest{End: 2 * far}, nil)
		require.ErrorIs(t, err, partition.NotRestoring)
	})
}

func TestGroupStartsAtRestoredCommitAndConsumesOtherTopicsMeanwhile(t *testing.T) {
	for _, topics := range [][]string{{"live", ordersTopic}, {"*"}} {
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			client := c.Client()
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "live"}))
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: topics})
			require.NoError(t, err)
			defer consumer.Close()
			pull, stop := iter.Pull2(consumer.Records(ctx))
			defer stop()
			next := func() string {
				rec, err, _ := pull()
				require.NoError(t, err)
				return fmt.Sprint(rec.Topic, " ", rec.Offset)
			}
			sendToPartition(ctx, t, client, "live", 0, "")
			require.Equal(t, "live 0", next())

			r := beginRestore(ctx, t, client, samsa.TopicConfig{Name: ordersTopic})
			r.load(partition.LoadRequest{}, 0, 2, 4)
			time.Sleep(5 * time.Second)
			sendToPartition(ctx, t, client, "live", 0, "")
			require.Equal(t, "live 1", next())
			require.NoError(t, r.commit("g", 3))
			r.finish()
			require.Equal(t, "orders 3", next())
			require.ErrorIs(t, r.commit("g", 0), partition.NotRestoring, "a slow second restorer")
		})
	}
}
