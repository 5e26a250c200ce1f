package scenario

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
)

func TestSoleReplicaDamagedAtStartReturnsErrCorrupt(t *testing.T) {
	dir := filepath.Join("samsa", "t-0")
	for name, damage := range map[string]func(*logtest.Disk) error{
		"missing segment":   func(d *logtest.Disk) error { return d.Remove(filepath.Join(dir, "00000000000000000000.log")) },
		"missing directory": func(d *logtest.Disk) error { return logtest.RemoveTree(d, dir) },
		"unreadable label":  func(d *logtest.Disk) error { return d.FlipBit(filepath.Join(dir, "partition"), 20, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRestorableCluster(t, 1)
				ctx, topic := r.ctx, samsa.TopicConfig{Name: "t"}
				client := r.start(1)
				require.NoError(t, client.CreateTopic(ctx, topic))
				r.sendAndCheckpoint(client, 3)
				require.NoError(t, r.brokers[1].Close())
				require.NoError(t, damage(r.disks[1]))
				require.NoError(t, r.open(1))
				dialed, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"1"}, Transport: r.network})
				require.NoError(t, err)
				defer dialed.Close()

				for _, client := range []*samsa.Client{r.brokers[1].Client(), dialed} {
					begun := time.Now()
					for call, err := range r.callPartitionAPIs(client) {
						require.ErrorIs(t, err, samsa.ErrCorrupt, call)
						require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown, call)
						require.ErrorContains(t, err, "t/0", call)
					}
					require.Less(t, time.Since(begun), 10*time.Second)
					info, err := client.Topic("t").Partition(0).Info(ctx)
					require.NoError(t, err)
					require.NotEmpty(t, info.Damage[1])
				}
				require.NoError(t, dialed.DeleteTopic(ctx, "t"))
				require.NoError(t, dialed.CreateTopic(ctx, topic))
				r.sendAndCheckpoint(dialed, 1)
			})
		})
	}
}

// callPartitionAPIs makes every call that needs the leader of partition t/0, and returns the first
// error of each by name.
func (r *restorableCluster) callPartitionAPIs(client *samsa.Client) map[string]error {
	ctx, p := r.ctx, client.Topic("t").Partition(0)
	own := []samsa.TopicPartition{{Topic: "t"}}
	errs := map[string]error{
		"CreateTopic":       client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}),
		"Send":              r.sendToPartitions(client, 1, 1),
		"reader":            pollUntilError(ctx, r.t, client, samsa.ConsumerConfig{Partitions: own}),
		"reader at the end": pollUntilError(ctx, r.t, client, samsa.ConsumerConfig{Partitions: own, Start: samsa.StartLatest}),
		"group":             pollUntilError(ctx, r.t, client, samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}}),
		"Range":             nil,
		"Records":           nil,
	}
	errs["EnsureTopic"] = client.EnsureTopic(ctx, samsa.TopicConfig{Name: "t"})
	_, errs["OffsetAt"] = p.OffsetAt(ctx, time.Now())
	_, errs["DeleteBefore"] = p.DeleteBefore(ctx, 1)
	for _, err := range p.Range(ctx, 0, -1) {
		errs["Range"] = err
	}
	for _, err := range p.Records(ctx, 0) {
		errs["Records"] = err
	}
	return errs
}

func TestDamagedOffsetsTopicReturnsErrCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 1)
		client, cfg := r.start(1), samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}}
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t"}))
		r.sendAndCheckpoint(client, 1)
		consumer, err := client.NewConsumer(cfg)
		require.NoError(t, err)
		_, err = consumer.Poll(r.ctx, 1)
		require.NoError(t, err)
		require.NoError(t, r.brokers[1].Close())
		names, err := r.disks[1].ReadDir("samsa")
		require.NoError(t, err)
		for _, name := range names {
			if strings.HasPrefix(name, "__consumer_offsets") {
				require.NoError(t, logtest.RemoveTree(r.disks[1], filepath.Join("samsa", name)))
			}
		}

		client = r.start(1)
		require.Equal(t, 1, r.countRecords(client))
		_, err = client.Group("g").Info(r.ctx)
		require.ErrorIs(t, err, samsa.ErrCorrupt)
		_, err = client.Groups(r.ctx)
		require.ErrorIs(t, err, samsa.ErrCorrupt)
		consumer, err = client.NewConsumer(cfg)
		require.NoError(t, err)
		_, err = consumer.Poll(r.ctx, 1)
		require.ErrorIs(t, err, samsa.ErrCorrupt)
	})
}
