package scenario

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A patternFixture is one broker, its own client, and a dialled client that may not read some topics.
type patternFixture struct {
	t             *testing.T
	admin, client *samsa.Client
	forbidden     sync.Map // topic names
	logs          lockedBuffer
}

// forEachPatternConsumer runs test for each kind of consumer that takes patterns.
func forEachPatternConsumer(t *testing.T, test func(*testing.T, *patternFixture, samsa.ConsumerConfig)) {
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"group":            {Group: "g"},
		"external offsets": {Group: "g", ExternalOffsets: new(startOffsets)},
		"all partitions":   {AllPartitions: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newPatternFixture(t), cfg) })
		})
	}
}

func newPatternFixture(t *testing.T) *patternFixture {
	f, network := &patternFixture{t: t}, transport.NewNetwork()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: network, Authorize: func(r samsa.Request) error {
		if _, found := f.forbidden.Load(r.Topic); found && r.Operation == samsa.OpRead {
			return errors.New("forbidden")
		}
		return nil
	}})
	require.NoError(t, err)
	f.admin = broker.Client()
	f.client, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network, Logger: slog.New(slog.NewTextHandler(&f.logs, nil))})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, errors.Join(f.client.Close(), broker.Close())) })
	return f
}

// send creates the topics if necessary, and sends value to each.
func (f *patternFixture) send(value string, topics ...string) {
	p, err := f.admin.NewProducer(samsa.ProducerConfig{})
	require.NoError(f.t, err)
	for _, topic := range topics {
		require.NoError(f.t, f.admin.EnsureTopic(f.t.Context(), samsa.TopicConfig{Name: topic}))
		_, err := p.Send(f.t.Context(), samsa.Record{Topic: topic, Key: []byte("k"), Value: []byte(value)})
		require.NoError(f.t, err)
	}
	require.NoError(f.t, p.Close())
	synctest.Wait()
}

func (f *patternFixture) subscribe(cfg samsa.ConsumerConfig, topics ...string) *samsa.Consumer {
	cfg.Topics = topics
	c, err := f.client.NewConsumer(cfg)
	require.NoError(f.t, err)
	return c
}

// drain returns the records that c delivers within 3 s, as sorted "topic=value" strings.
func (f *patternFixture) drain(c *samsa.Consumer) (got []string) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 3*time.Second)
	defer cancel()
	for rec, err := range c.Records(ctx) {
		require.NoError(f.t, err)
		got = append(got, rec.Topic+"="+string(rec.Value))
	}
	slices.Sort(got)
	return got
}

func (f *patternFixture) forbiddenNow(topic string) bool {
	_, found := f.forbidden.Load(topic)
	return found
}

// startOffsets is an ExternalOffsets that stores only the offsets at which a group begins.
type startOffsets struct{ offsets sync.Map }

func (s *startOffsets) Next(_ context.Context, _ string, ps []samsa.StoredPartition) (next []samsa.Offset, _ error) {
	for _, p := range ps {
		at := samsa.Offset(-1)
		if stored, ok := s.offsets.Load(p); ok {
			at = stored.(samsa.Offset)
		}
		next = append(next, at)
	}
	return next, nil
}

func (s *startOffsets) Begin(_ context.Context, _ string, p samsa.StoredPartition, first samsa.Offset) (samsa.Offset, error) {
	stored, _ := s.offsets.LoadOrStore(p, first)
	return stored.(samsa.Offset), nil
}

func TestPatternReadsLaterTopicsFromTheirStart(t *testing.T) {
	forEachPatternConsumer(t, func(t *testing.T, f *patternFixture, cfg samsa.ConsumerConfig) {
		f.send("old", "orders.eu")
		cfg.Start = samsa.StartLatest
		c := f.subscribe(cfg, "orders.*")
		f.send("1", "orders.asia") // before the first read
		require.Equal(t, []string{"orders.asia=1"}, f.drain(c))

		f.send("2", "orders.eu", "orders.us", "orders.us.paid", "users")
		require.Equal(t, []string{"orders.eu=2", "orders.us=2"}, f.drain(c))

		require.NoError(t, f.admin.DeleteTopic(t.Context(), "orders.eu"))
		require.NoError(t, f.admin.DeleteTopic(t.Context(), "orders.us"))
		f.send("3", "orders.us")
		require.Equal(t, []string{"orders.us=3"}, f.drain(c))
		require.ElementsMatch(t, []samsa.TopicPartition{{Topic: "orders.asia"}, {Topic: "orders.us"}}, c.Assigned())

		f.send("4", "orders.eu")
		require.Equal(t, []string{"orders.eu=4"}, f.drain(c))
	})
}

func TestPatternGroupReadsTopicsCreatedWhileItWasDown(t *testing.T) {
	forEachPatternConsumer(t, func(t *testing.T, f *patternFixture, cfg samsa.ConsumerConfig) {
		cfg.Start = samsa.StartLatest
		c := f.subscribe(cfg, "orders.*")
		require.Empty(t, f.drain(c))
		require.Contains(t, f.logs.String(), "pattern matches no topic")
		require.NotContains(t, f.logs.String(), "topic not found")
		require.NoError(t, c.Close())

		f.send("1", "orders.eu")
		if got := f.drain(f.subscribe(cfg, "orders.*")); cfg.AllPartitions {
			require.Empty(t, got, "a consumer without a group has no past")
		} else {
			require.Equal(t, []string{"orders.eu=1"}, got)
		}
	})
}

func TestPatternSkipsForbiddenTopicsUntilTheyAreAllowed(t *testing.T) {
	forEachPatternConsumer(t, func(t *testing.T, f *patternFixture, cfg samsa.ConsumerConfig) {
		f.forbidden.Store("orders.secret", true)
		f.send("1", "orders.eu", "orders.secret", "orders.us")
		cfg.OnAssigned = func(ps []samsa.TopicPartition) {
			for _, p := range ps {
				if f.forbiddenNow(p.Topic) {
					t.Errorf("forbidden topic %s was assigned", p.Topic)
				}
			}
		}
		c := f.subscribe(cfg, "orders.*")
		require.Equal(t, []string{"orders.eu=1", "orders.us=1"}, f.drain(c))
		require.Contains(t, f.logs.String(), `may not read" `)

		f.forbidden.Store("orders.us", true)
		f.send("2", "orders.us", "orders.eu")
		require.Equal(t, []string{"orders.eu=2"}, f.drain(c))
		require.Equal(t, []samsa.TopicPartition{{Topic: "orders.eu"}}, c.Assigned())

		f.forbidden.Clear()
		time.Sleep(time.Minute)
		want := []string{"orders.secret=1", "orders.us=2"}
		if cfg.ExternalOffsets != nil { // this test stores no progress there
			want = slices.Insert(want, 1, "orders.us=1")
		}
		require.Equal(t, want, f.drain(c))
	})
}

func TestForbiddenTopicListedByNameStillFailsAPatternConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPatternFixture(t)
		f.forbidden.Store("orders.secret", true)
		f.send("1", "orders.secret")
		_, err := f.subscribe(samsa.ConsumerConfig{Group: "g"}, "orders.*", "orders.secret").Poll(testContext(t), 1)
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

func TestPatternSkipsInternalAndHandlerTopicsButNotLookalikes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPatternFixture(t)
		f.send("1", "jobs", "players.dead", "try.again", "mail.wait-0123456789abcdef")
		c := f.subscribe(samsa.ConsumerConfig{Group: "g"}, "**")
		require.Equal(t, []string{"jobs=1", "players.dead=1", "try.again=1"}, f.drain(c))

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.NoError(t, handle.Run(ctx, f.admin, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("invalid"))
		}))
		require.Empty(t, f.drain(c))
		require.Len(t, c.Assigned(), 3)
		require.Contains(t, f.logs.String(), "topic=mail.dead")
		require.Len(t, f.drain(f.subscribe(samsa.ConsumerConfig{AllPartitions: true}, "mail.*", "mail.dead")), 1, "a name is always read")
	})
}

func TestPatternSkipsOutboxReceiptsButNotLookalikes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPatternFixture(t)
		require.NoError(t, f.admin.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders.outbox-receipts", Compact: true}))
		f.send("1", "mail.outbox-receipts")
		c := f.subscribe(samsa.ConsumerConfig{Group: "g"}, "**")
		require.Equal(t, []string{"mail.outbox-receipts=1"}, f.drain(c))
		require.Len(t, c.Assigned(), 1)
		require.Contains(t, f.logs.String(), "topic=orders.outbox-receipts")
	})
}

func TestPatternGroupSharesNewTopicsAmongItsMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPatternFixture(t)
		f.send("1", "orders.eu")
		cfg := samsa.ConsumerConfig{Group: "g"}
		cfg.OnLost = func(ps []samsa.TopicPartition) { t.Errorf("lost %v", ps) }
		a, b := f.subscribe(cfg, "orders.*"), f.subscribe(cfg, "orders.*")
		require.Equal(t, []string{"orders.eu=1"}, append(f.drain(a), f.drain(b)...))
		f.send("2", "orders.us")
		require.Equal(t, []string{"orders.us=2"}, append(f.drain(a), f.drain(b)...))
		require.Len(t, a.Assigned(), 1)
		require.Len(t, b.Assigned(), 1)
	})
}

func TestConsumerRejectsUnsupportedPatterns(t *testing.T) {
	client := openSingleBroker(testContext(t), t)
	for pattern, remedy := range map[string]string{"orders.#": "use **", "orders.>": "use **", `orders\..+`: "regular expressions"} {
		_, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{pattern}})
		require.ErrorIs(t, err, samsa.ErrInvalidTopic)
		require.ErrorContains(t, err, remedy)
	}
	_, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "orders.*"}}})
	require.ErrorIs(t, err, samsa.ErrInvalidTopic)
}

func TestUnreachableLeaderDelaysOnlyItsOwnMatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 2)
		f := &patternFixture{t: t, admin: cluster.Broker(1).Client(), client: cluster.Client()}
		f.send("1", "orders.eu", "orders.us")
		require.NoError(t, f.admin.TransferLeader(t.Context(), "orders.eu", 0, 1))
		require.NoError(t, f.admin.TransferLeader(t.Context(), "orders.us", 0, 2))
		synctest.Wait()
		cluster.Delay(2, 0, 4*time.Second)
		c := f.subscribe(samsa.ConsumerConfig{AllPartitions: true}, "orders.*")
		require.Equal(t, []string{"orders.eu=1"}, f.drain(c))
		cluster.Heal()
		require.Equal(t, []string{"orders.us=1"}, f.drain(c))
	})
}
