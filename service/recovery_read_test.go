package service

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/transport"
)

// A stalledStore blocks the reads of objects with a prefix until it is released.
type stalledStore struct {
	backup.Store
	prefix   string
	released chan struct{}
}

func (s stalledStore) Read(ctx context.Context, name string, offset int64, buf []byte) (int, error) {
	if strings.HasPrefix(name, s.prefix) {
		select {
		case <-s.released:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return s.Store.Read(ctx, name, offset, buf)
}

// The stages of a restore, by the objects that it waits for.
var restoreStages = map[string]string{"before the topics exist": "points/", "while records are loaded": "data/"}

// stalledArchive returns an archive with two records in each of its topics, and a group that has read one.
func stalledArchive(t *testing.T, prefix string) stalledStore {
	ctx, client := t.Context(), samsatest.Setup(t).Client()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for _, cfg := range []samsa.TopicConfig{{Name: "events", KeyHistory: true}, {Name: "table", Compact: true}, {Name: "readers.dead", Compact: true}, {Name: "altered"}, {Name: "deleted"}} {
		cfg.Partitions = 1
		require.NoError(t, client.CreateTopic(ctx, cfg))
		for _, value := range []string{"1", "2"} {
			_, err = producer.Send(ctx, samsa.Record{Topic: cfg.Name, Key: []byte("ann"), Value: []byte(value)})
			require.NoError(t, err)
		}
	}
	for _, group := range []string{"readers", "consumers", "moved", "deleted"} {
		require.NoError(t, client.Group(group).Commit(ctx, samsa.Position{Topic: "events", Offset: 1}))
	}
	require.NoError(t, client.AddSuperUser(ctx, "User:root"))
	store := stalledStore{storetest.Memory(), prefix, make(chan struct{})}
	_, err = backup.Once(ctx, client, store.Store, backup.Config{})
	require.NoError(t, err)
	return store
}

func firstValue(all iter.Seq2[samsa.Record, error]) (any, error) {
	for rec, err := range all {
		return string(rec.Value), err
	}
	return nil, nil
}

// A clientCall is a call with its result on the restored stalledArchive.
type clientCall struct {
	want any
	do   func() (any, error)
}

// callsThatFailWithRecovery returns the calls that wait for the recovery, and can report its failure.
func callsThatFailWithRecovery(ctx context.Context, a *App) map[string]clientCall {
	client := a.Client()
	events := client.Topic("events")
	first := events.Partition(0)
	return map[string]clientCall{
		"History":  {"1", func() (any, error) { return firstValue(events.History(ctx, []byte("ann"), 0)) }},
		"Range":    {"2", func() (any, error) { return firstValue(first.Range(ctx, 1, 2)) }},
		"OffsetAt": {samsa.Offset(0), func() (any, error) { return first.OffsetAt(ctx, time.Unix(1, 0)) }},
		"Bounds": {"events", func() (any, error) {
			_, end, err := first.Bounds(ctx)
			return end.Topic, err
		}},
		"Topic.Info": {true, func() (any, error) {
			info, err := events.Info(ctx)
			return info.Config.KeyHistory, err
		}},
		"Partition.Info": {samsa.Offset(0), func() (any, error) {
			info, err := first.Info(ctx)
			return info.Start, err
		}},
		"OpenTable": {2, func() (any, error) {
			table, err := samsa.JSON[int]("table").OpenTable(ctx, client)
			if err != nil {
				return nil, err
			}
			defer table.Close()
			value, _, err := table.Get("ann")
			return value, err
		}},
		"Letters": {nil, func() (any, error) {
			for _, err := range handle.Letters(ctx, client, "readers") {
				return nil, err
			}
			return nil, nil
		}},
		"jobs.Count": {nil, func() (any, error) {
			_, err := jobs.Count(ctx, client, "readers")
			return nil, err
		}},
		"Groups": {true, func() (any, error) {
			names, err := client.Groups(ctx)
			return len(names) >= 3, err
		}},
		"Group.Info": {1, func() (any, error) {
			info, err := client.Group("readers").Info(ctx)
			return len(info.Partitions), err
		}},
		"Positions": {1, func() (any, error) {
			all, err := client.Group("readers").Positions(ctx, samsa.StartEarliest)
			return len(all), err
		}},
		"Permissions": {[]string{"User:root"}, func() (any, error) {
			p, err := client.Permissions(ctx)
			return p.SuperUsers, err
		}},
		"SendIfUnchanged": {1, func() (any, error) {
			sent, err := a.Producer().SendIfUnchanged(ctx, 1, []samsa.Record{{Topic: "events", Key: []byte("ann"), Value: []byte("3")}})
			return len(sent), err
		}},
		"SendIf": {1, func() (any, error) {
			end := samsa.PartitionEnd{Topic: "table", Offset: 2 + backup.DefaultGap}
			sent, err := a.Producer().SendIf(ctx, end, []samsa.Record{{Key: []byte("bob"), Value: []byte("3")}})
			return len(sent), err
		}},
		"Group.Commit": {nil, func() (any, error) {
			return nil, client.Group("moved").Commit(ctx, samsa.Position{Topic: "events"})
		}},
		"Group.Delete":  {nil, func() (any, error) { return nil, client.Group("deleted").Delete(ctx) }},
		"DeleteBefore":  {samsa.Offset(1), func() (any, error) { return client.Topic("altered").Partition(0).DeleteBefore(ctx, 1) }},
		"AddPartitions": {nil, func() (any, error) { return nil, client.AddPartitions(ctx, "altered", 2) }},
		"AlterTopic": {nil, func() (any, error) {
			return nil, client.AlterTopic(ctx, samsa.TopicConfig{Name: "altered", SegmentAge: time.Hour})
		}},
		"DeleteTopic": {nil, func() (any, error) { return nil, client.DeleteTopic(ctx, "deleted") }},
	}
}

func TestClientCallsWaitForRestore(t *testing.T) {
	sample.Heavy(t)
	for stage, prefix := range restoreStages {
		for _, embedded := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, embedded=%t", stage, embedded), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx, store := t.Context(), stalledArchive(t, prefix)
					cfg := Config{Backup: store}
					if !embedded {
						cfg.Client = samsatest.Setup(t).Client()
					}
					f := openFixture(t, cfg)
					time.Sleep(time.Second)

					client := f.Client()
					calls := callsThatFailWithRecovery(ctx, f.App)
					calls["Topics"] = clientCall{true, func() (any, error) {
						names, err := client.Topics(ctx)
						return len(names) >= 4, err
					}}
					calls["Partitions"] = clientCall{1, func() (any, error) {
						all, err := client.Topic("events").Partitions(ctx)
						return len(all), err
					}}
					calls["Records"] = clientCall{"2", func() (any, error) { return firstValue(client.Topic("events").Partition(0).Records(ctx, 1)) }}
					calls["Consumer"] = clientCall{"2", func() (any, error) {
						consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "consumers", Topics: []string{"events"}})
						if err != nil {
							return nil, err
						}
						defer consumer.Close()
						return firstValue(consumer.Records(ctx))
					}}
					var callers sync.WaitGroup
					for name, call := range calls {
						callers.Go(func() {
							got, err := call.do()
							assert.NoError(t, err, name)
							assert.Equal(t, call.want, got, name)
						})
					}
					time.Sleep(20 * time.Second)
					require.ErrorIs(t, f.instance.Gate.Check(), host.ErrRecovering)
					close(store.released)
					callers.Wait()
				})
			})
		}
	}
}

func TestCallsThatWaitForRestoreEndWithTheirContextOrTheApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Backup: stalledArchive(t, "points/")})
		limited, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var callers sync.WaitGroup
		for ctx, want := range map[context.Context]error{limited: context.DeadlineExceeded, t.Context(): samsa.ErrClosed} {
			for name, call := range callsThatFailWithRecovery(ctx, f.App) {
				callers.Go(func() {
					_, err := call.do()
					assert.ErrorIs(t, err, want, name)
					assert.NotErrorIs(t, err, samsa.ErrUnknownTopic, name)
				})
			}
		}
		callers.Go(func() { unexported.KnownTopics(f.Client()) })
		time.Sleep(10 * time.Second)
		require.NoError(t, f.Close())
		callers.Wait()
	})
}

func TestMonitoringDoesNotWaitForRestore(t *testing.T) {
	for stage, prefix := range restoreStages {
		t.Run(stage, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := openFixture(t, Config{Backup: stalledArchive(t, prefix), ShowRecords: true})
				Handle(f.App, "readers", inbox, ignoreValue)
				defer f.goRun()()
				time.Sleep(time.Second)

				began := time.Now()
				report := health.Check(t.Context(), health.Config{Client: f.Client()})
				require.Zero(t, report.Count(health.Unchecked), report.Problems)
				f.requireGet("live", http.StatusOK, "ok")
				f.requireGet("ready", http.StatusServiceUnavailable, "recovery")
				for _, path := range []string{"metrics", "", "?topic=events", "?records=events", "?group=readers", "?jobs=readers", "?letters=readers"} {
					require.NotContains(t, f.get(path).Body.String(), host.ErrRecovering.Error(), path)
				}
				require.Less(t, time.Since(began), 2*time.Second)
			})
		})
	}
}

// The caller may have yet to call Run, which opens the port that the brokers need to form a quorum.
func TestListsWithoutContextDoNotWaitForRecoveryWithoutController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := voterOfThree(transport.NewNetwork(), 1)
		f := openFixture(t, Config{Broker: broker, Backup: storetest.Memory()})
		require.Empty(t, unexported.KnownTopics(f.Client()))
		require.Empty(t, unexported.KnownPartitions(f.Client(), "events"))
	})
}
