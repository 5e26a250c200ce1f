package scenario

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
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
	router := unexported.Router(client)
	id, err := router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: cfg, Mark: testMark})
	require.NoError(t, err)
	return restoringTopic{t, ctx, router, partition.ID{Topic: id}}
}

func (r restoringTopic) tryLoad(req partition.LoadRequest, batches []byte) (samsa.Offset, error) {
	req.ID, req.Mark = r.id, testMark
	return r.router.Backups().Load(r.ctx, req, batches)
}

func (r restoringTopic) load(req partition.LoadRequest, firsts ...samsa.Offset) samsa.Offset {
	r.t.Helper()
	end, err := r.tryLoad(req, archivedBatches(firsts...))
	require.NoError(r.t, err)
	return end
}

func (r restoringTopic) commit(group string, offset samsa.Offset) error {
	return r.router.Backups().RestoreGroup(r.ctx, group, testMark, 0, []offsets.PartitionCommit{{ID: r.id, Offset: offset}})
}

func (r restoringTopic) finish() {
	r.t.Helper()
	require.NoError(r.t, r.router.Backups().FinishRestore(r.ctx, testMark))
}

// requireOffsets checks the offsets of all records in partition 0 of a topic.
func requireOffsets(ctx context.Context, t *testing.T, client *samsa.Client, topic string, want ...samsa.Offset) {
	t.Helper()
	p := client.Topic(topic).Partition(0)
	start, _, err := p.Bounds(ctx)
	require.NoError(t, err)
	got, err := rangeOffsets(ctx, p, start, -1)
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
		require.Equal(t, map[partition.UUID]string{r.id.Topic: testMark}, r.router.Backups().RestoreMarks())
		require.EqualValues(t, 0, r.load(partition.LoadRequest{Follows: 1, End: 50}, 10), "the request does not follow the log")
		require.EqualValues(t, 22, r.load(partition.LoadRequest{}, 10, 12, 20))
		require.EqualValues(t, 22, r.load(partition.LoadRequest{}, 10, 12), "a repeat")
		require.EqualValues(t, far+gap, r.load(partition.LoadRequest{Follows: 14, End: far + gap, Start: 11}, 20, far))
		r.finish()
		r.finish()
		require.Empty(t, r.router.Backups().RestoreMarks())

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

func TestHandlerStartedDuringRestoreStartsAtRestoredCommit(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic})
		handled := make(chan samsa.Offset, 10)
		defer c.Go(t, func(ctx context.Context) error {
			return handle.Run(ctx, c.Client(), handle.Config{Group: "g", Topics: []string{ordersTopic}}, func(_ context.Context, rec samsa.Record) error {
				handled <- rec.Offset
				return nil
			})
		})()
		r.load(partition.LoadRequest{}, 0, 2)
		time.Sleep(5 * time.Second)
		require.NoError(t, r.commit("g", 3))
		r.finish()
		require.EqualValues(t, 3, <-handled)
	})
}

func TestClientsWaitUntilRestoreHasFinished(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client, cfg := c.Client(), samsa.TopicConfig{Name: ordersTopic}
		r, p := beginRestore(ctx, t, client, cfg), client.Topic(ordersTopic).Partition(0)
		r.load(partition.LoadRequest{}, 0)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		calls := []func(context.Context) error{
			func(ctx context.Context) error { return client.CreateTopic(ctx, cfg) },
			func(ctx context.Context) error { return client.EnsureTopic(ctx, cfg) },
			func(ctx context.Context) error { _, err := p.Info(ctx); return err },
			func(ctx context.Context) error { return firstReadError(ctx, p, 0) },
			func(ctx context.Context) error { _, err := p.DeleteBefore(ctx, 0); return err },
			func(ctx context.Context) error {
				_, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic})
				return err
			},
			func(ctx context.Context) error {
				return client.Group("g").Commit(ctx, samsa.Position{Topic: ordersTopic, Offset: 1})
			},
		}
		results := make(chan error, len(calls))
		for _, call := range calls {
			go func() { results <- call(ctx) }()
		}
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorContains(t, client.CreateTopic(soon, cfg), "the topic is being restored")
		require.ErrorIs(t, client.AddPartitions(ctx, ordersTopic, 2), samsa.ErrInvalidTopic)
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Retention: time.Hour}))
		require.Empty(t, results)
		r.load(partition.LoadRequest{End: 100}, 2)
		r.finish()
		for range calls {
			require.NoError(t, <-results)
		}
		requireOffsets(ctx, t, client, ordersTopic, 0, 1, 2, 3, 100)
	})
}

func TestLoadRejectsInvalidRequests(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic})
		r.load(partition.LoadRequest{}, 0)
		damaged := archivedBatches(2, 4)
		damaged[len(damaged)-1]++
		internal, err := r.router.OffsetsTopic(ctx)
		require.NoError(t, err)
		for name, tt := range map[string]struct {
			req     partition.LoadRequest
			batches []byte
			want    partition.Code
		}{
			"wrong checksum":         {partition.LoadRequest{ID: r.id, Mark: testMark}, damaged, partition.CorruptBatch},
			"batch across the end":   {partition.LoadRequest{ID: r.id, Mark: testMark}, archivedBatches(1), partition.CorruptBatch},
			"start after the end":    {partition.LoadRequest{ID: r.id, Mark: testMark, Start: 3}, nil, partition.OutOfRange},
			"another mark":           {partition.LoadRequest{ID: r.id, Mark: "other", End: 9}, nil, partition.NotRestoring},
			"no mark":                {partition.LoadRequest{ID: r.id, End: 9}, nil, partition.InvalidTopic},
			"batches without a mark": {partition.LoadRequest{ID: r.id}, archivedBatches(2), partition.Malformed},
			"internal topic":         {partition.LoadRequest{ID: partition.ID{Topic: internal.ID}, End: 9}, nil, partition.InvalidTopic},
			"unknown topic":          {partition.LoadRequest{Mark: testMark}, nil, partition.TopicDeleted},
			"unknown partition":      {partition.LoadRequest{ID: partition.ID{Topic: r.id.Topic, Partition: 1}}, nil, partition.UnknownPartition},
		} {
			_, err := r.router.Backups().Load(ctx, tt.req, tt.batches)
			require.ErrorIs(t, err, tt.want, name)
		}
		require.EqualValues(t, 2, r.load(partition.LoadRequest{}))

		require.NoError(t, c.Client().DeleteTopic(ctx, ordersTopic))
		require.ErrorIs(t, r.commit("g", 1), partition.TopicDeleted)
		_, err = r.router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: ordersTopic}, Topic: r.id.Topic, Mark: testMark})
		require.ErrorIs(t, err, partition.TopicIDUsed)
	})
}

func TestLoadWithoutMarkSkipsOffsetsOfLiveTopic(t *testing.T) {
	forOneAndThreeBrokers(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		producer, router := ordersProducer(t, c.Client(), samsa.ProducerConfig{}), unexported.Router(c.Client())
		id, err := router.ResolvePartition(ctx, ordersTopic, 0)
		require.NoError(t, err)
		for _, want := range []samsa.Offset{1000, 1001} {
			sendNumbered(ctx, t, producer, ordersTopic, 0, 1)
			end, err := router.Backups().Load(ctx, partition.LoadRequest{ID: id, End: 1000}, nil)
			require.NoError(t, err)
			require.Equal(t, want, end)
		}
		requireOffsets(ctx, t, c.Client(), ordersTopic, 0, 1000)
	})
}

// Two restorers load the same batches into an Unsynced topic, while brokers lose power. No load may
// report an end that the partition loses later.
func TestLoadSurvivesPowerFailures(t *testing.T) {
	for seed := range sample.Of(80) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withCluster(t, 1+2*(seed%2), func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
				rng := rand.New(rand.NewPCG(uint64(seed), 0))
				r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic, Durability: samsa.Unsynced, SegmentBytes: 1024})
				var want []samsa.Offset
				var requests [][]byte
				for next := samsa.Offset(0); len(requests) < 12; {
					var batches []byte
					for range 4 {
						next += []samsa.Offset{0, 0, 0, 0, 0, 0, 7, 3 << 30}[rng.IntN(8)]
						batches, want, next = append(batches, archivedBatches(next)...), append(want, next, next+1), next+2
					}
					requests = append(requests, batches)
				}
				var restorers sync.WaitGroup
				for range 2 {
					restorers.Go(func() {
						var follows samsa.Offset
						for _, batches := range requests {
							end, err := r.tryLoad(partition.LoadRequest{Follows: follows}, batches)
							if err != nil || end < follows {
								t.Errorf("the log ends at %d, after %d: %v", end, follows, err)
								return
							}
							follows = end
						}
					})
				}
				for range 2 {
					leader, err := c.Leader(ctx, ordersTopic, 0)
					require.NoError(t, err)
					time.Sleep(time.Duration(rng.IntN(20_000)) * time.Microsecond)
					require.NoError(t, c.PowerFail(leader))
					require.NoError(t, c.Restart(ctx, leader))
				}
				restorers.Wait()
				require.NoError(t, c.PowerFailAll())
				for _, id := range c.Brokers() {
					restorers.Go(func() { _ = c.Restart(ctx, id) })
				}
				restorers.Wait()
				r.finish()
				requireOffsets(ctx, t, c.Client(), ordersTopic, want...)
				require.NoError(t, c.WaitISR(ctx, ordersTopic, len(c.Brokers())))
				for _, id := range c.Brokers() {
					report, err := log.Verify(c.Disk(id), path.Join("samsa", ordersTopic+"-0"))
					require.NoError(t, err)
					require.Empty(t, report.Damage)
					require.Equal(t, want[len(want)-1]+1, report.End)
				}
			})
		})
	}
}

// The followers of an Unsynced topic must flush during the restore, and no longer afterwards.
func TestLoadWaitsForFlushOfFollowers(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic, Durability: samsa.Unsynced})
		r.load(partition.LoadRequest{}, 0)
		leader, err := c.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		holdSyncs := func() func() {
			return c.Disk(leader%3+1).Hold(logtest.Sync, "00000000000000000000.log")
		}
		began := time.Now()
		time.AfterFunc(time.Second, holdSyncs())
		r.load(partition.LoadRequest{}, 2)
		require.GreaterOrEqual(t, time.Since(began), time.Second)

		r.finish()
		defer holdSyncs()()
		began = time.Now()
		sendToPartition(ctx, t, c.Client(), ordersTopic, 0, "")
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestCleanupOfRestoredTopicStartsAfterRestore(t *testing.T) {
	const far = 5_000_000_000
	for name, tt := range map[string]struct {
		cfg  samsa.TopicConfig
		left []samsa.Offset
	}{
		"Retention":      {samsa.TopicConfig{Retention: time.Minute}, nil},
		"RetentionBytes": {samsa.TopicConfig{RetentionBytes: 250}, []samsa.Offset{far, far + 1}},
		"Compact":        {samsa.TopicConfig{Compact: true, MaxCompactionLag: time.Minute}, []samsa.Offset{far + 1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cfg := t.Context(), rareHeartbeatConfig
				cfg.FS, tt.cfg.Name = log.NewMemFS(), ordersTopic
				broker, err := samsa.Open(ctx, cfg)
				require.NoError(t, err)
				defer broker.Close()
				r := beginRestore(ctx, t, broker.Client(), tt.cfg)
				r.load(partition.LoadRequest{End: 2 * far}, 0, 2, far)
				time.Sleep(5 * time.Minute)
				require.True(t, segmentsContain(t, cfg.FS, ordersTopic, "k\x020"))
				r.finish()
				time.Sleep(5 * time.Minute)
				require.False(t, segmentsContain(t, cfg.FS, ordersTopic, "k\x020"))
				requireOffsets(ctx, t, broker.Client(), ordersTopic, tt.left...)
			})
		})
	}
}

func TestRetentionOfRestoredRecordsCountsFromTheirArrival(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic, Retention: time.Hour})
		r.load(partition.LoadRequest{End: 9 << 30}, 3<<30)
		r.finish()
		time.Sleep(70 * time.Second)
		requireOffsets(ctx, t, c.Client(), ordersTopic, 3<<30, 3<<30+1)
	})
}

func TestFullInMemoryBrokerDropsLoadedRecordsOnlyByRetentionBytes(t *testing.T) {
	var b log.Builder
	b.Append(0, nil, make([]byte, 1<<20), nil)
	batch := b.Build()
	for retentionBytes, want := range map[int64]error{0: partition.DiskFull, 2 << 20: nil} {
		synctest.Test(t, func(t *testing.T) {
			broker, err := samsa.Open(t.Context(), samsa.Config{MemoryLimit: 16 << 20})
			require.NoError(t, err)
			defer broker.Close()
			r := beginRestore(t.Context(), t, broker.Client(), samsa.TopicConfig{Name: ordersTopic, RetentionBytes: retentionBytes})
			for off := samsa.Offset(0); off < 24 && err == nil; off++ {
				batch.Place(off, 0)
				_, err = r.tryLoad(partition.LoadRequest{}, batch)
			}
			require.ErrorIs(t, err, want)
		})
	}
}

func TestCommitRestoredSplitsLargeStateAndReplacesEpochs(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		r := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: ordersTopic, Partitions: 150})
		again := beginRestore(ctx, t, c.Client(), samsa.TopicConfig{Name: "g.again"})
		commits := []offsets.PartitionCommit{{ID: again.id, Offset: 5, Epoch: 7}}
		metadata := strings.Repeat("m", offsets.MaxMetadata)
		for p := range partition.PartitionID(150) {
			commits = append(commits, offsets.PartitionCommit{ID: partition.ID{Topic: r.id.Topic, Partition: p}, Offset: 9, Epoch: 7, Metadata: metadata})
		}
		require.NoError(t, r.router.Backups().RestoreGroup(ctx, "g", testMark, 0, commits))
		info, err := r.router.Groups().Describe(ctx, "g")
		require.NoError(t, err)
		require.Len(t, info.Commits, len(commits))
		for _, got := range info.Commits {
			state, _ := r.router.View.State(got.ID)
			want := offsets.Commit{Offset: 9, Epoch: state.Epoch, Metadata: metadata, Timestamp: got.Commit.Timestamp}
			if got.ID == again.id { // without an epoch, handlers would take the commit for an offset reset
				want.Offset, want.Epoch, want.Metadata = 5, 0, ""
			}
			require.Equal(t, want, got.Commit)
		}
	})
}

func TestRestoreContinuesAfterRecoveryFromLostQuorum(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		r := beginRestore(c.ctx, t, c.dial(1, 2, 3), samsa.TopicConfig{Name: ordersTopic})
		r.load(partition.LoadRequest{}, 10)
		before, err := r.router.Backups().ClusterIDs(c.ctx)
		require.NoError(t, err)
		require.Len(t, before, 1)
		c.destroy(2, 3)
		c.crash(1)
		c.recoverQuorum(1)
		for _, client := range []*samsa.Client{c.start(1), c.dial(1)} {
			resumed := beginRestore(c.ctx, t, client, samsa.TopicConfig{Name: ordersTopic})
			require.Equal(t, r.id, resumed.id)
			require.EqualValues(t, 22, resumed.load(partition.LoadRequest{Follows: 12}, 20))
			ids, err := resumed.router.Backups().ClusterIDs(c.ctx)
			require.NoError(t, err)
			require.Equal(t, []partition.UUID{resumed.router.View.Cluster(), before[0]}, ids)
		}
	})
}

func TestReadReportsWhereTombstonesAreGone(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Compact: true}))
		c.Seed(t, ordersTopic, samsatest.Record{Key: "a", Tombstone: true})
		router := unexported.Router(c.Client())
		id, err := router.ResolvePartition(ctx, ordersTopic, 0)
		require.NoError(t, err)
		for _, removed := range []samsa.Offset{0, 1} {
			resp, _, err := router.Fetch(ctx, 1, partition.ReadRequest{MaxBytes: 1, Partitions: []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, MaxBytes: 1}}})
			require.NoError(t, err)
			require.Equal(t, partition.ReadAnswer{HighWatermark: 1, Leader: 1, Removed: removed, RemovedKnown: true}, resp.Partitions[0])
			c.RunCleanup(t, ordersTopic, 48*time.Hour)
		}
	})
}
