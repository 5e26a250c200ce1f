package handle_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// A fixture is a single-broker cluster with the topics "orders" and "refunds" that runs in virtual
// time.
type fixture struct {
	*testing.T
	cluster          *samsatest.Cluster
	client           *samsa.Client
	deniedOperations sync.Map // denied operations, such as "read mail.dead", or "create" for all topics

	mu            sync.Mutex // guards the fields below
	log           strings.Builder
	handledValues []string
}

func withFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) { test(newFixture(t, "")) })
}

// newFixture keeps the data in memory if dir is empty.
func newFixture(t *testing.T, dir string) *fixture {
	f := &fixture{T: t}
	var err error
	f.cluster, err = samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Dir: dir, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
		_, all := f.deniedOperations.Load(string(r.Operation))
		if _, one := f.deniedOperations.Load(string(r.Operation) + " " + r.Topic); one || all {
			return errors.New("not allowed")
		}
		return nil
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.cluster.Close()) })
	f.client = f.cluster.Client()
	f.createTopics(samsa.TopicConfig{Name: "orders"}, samsa.TopicConfig{Name: "refunds"})
	return f
}

func (f *fixture) createTopics(topics ...samsa.TopicConfig) {
	for _, cfg := range topics {
		require.NoError(f, f.client.CreateTopic(f.Context(), cfg))
	}
}

// forbidWaitTopics creates the dead-letter topics of the group "mail", and then denies the creation of
// topics.
func (f *fixture) forbidWaitTopics() {
	f.createTopics(samsa.TopicConfig{Name: "mail.dead", Compact: true}, samsa.TopicConfig{Name: "mail.again", Retention: -1, RetentionBytes: -1})
	f.deniedOperations.Store("create", true)
}

func (f *fixture) recreateTopic(topic string) {
	require.NoError(f, f.client.DeleteTopic(f.Context(), topic))
	f.createTopics(samsa.TopicConfig{Name: topic})
}

func (f *fixture) produce(recs ...samsa.Record) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	_, err = p.SendAll(f.Context(), recs)
	require.NoError(f, errors.Join(err, p.Close()))
}

func (f *fixture) send(topic, value string) {
	f.produce(samsa.Record{Topic: topic, Value: []byte(value)})
}

// mailGroupConfig returns the configuration for a member of the group "mail".
func mailGroupConfig(topics ...string) handle.Config {
	return handle.Config{Group: "mail", Topics: topics}
}

// startHandlers runs handlers in the background until stop is called or the test ends.
func (f *fixture) startHandlers(cfg handle.Config, fn handle.Func) (stop func() error) {
	cfg.Logger = slog.New(slog.NewTextHandler(f, nil))
	ctx, cancel := context.WithCancel(f.Context())
	ended := make(chan error, 1)
	go func(client *samsa.Client) { ended <- handle.Run(ctx, client, cfg, fn) }(f.client)
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	f.Cleanup(func() { _ = stop() })
	return stop
}

// runHandlersBriefly runs handlers for five seconds.
func (f *fixture) runHandlersBriefly(cfg handle.Config, fn handle.Func) {
	stop := f.startHandlers(cfg, fn)
	time.Sleep(5 * time.Second)
	require.NoError(f, stop())
}

func rejectingHandler(context.Context, samsa.Record) error {
	return handle.Permanent(errors.New("rejected"))
}

// recordingHandler returns a handler that succeeds and records each value, with prefix prepended,
// in f.handledValues.
func (f *fixture) recordingHandler(prefix string) handle.Func {
	return func(_ context.Context, rec samsa.Record) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.handledValues = append(f.handledValues, prefix+string(rec.Value))
		return nil
	}
}

func (f *fixture) requireHandled(want ...string) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	require.ElementsMatch(f, want, f.handledValues)
}

func (f *fixture) deadLetters() []handle.Letter { return listDeadLetters(f.T, f.Context(), f.client) }

func (f *fixture) requeueDeadLetters() {
	require.NoError(f, handle.SendBack(f.Context(), f.client, "mail", f.deadLetters()...))
}

func (f *fixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

func (f *fixture) requireLogged(times int, text string) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	require.Equal(f, times, strings.Count(f.log.String(), text), "%s in:\n%s", text, f.log.String())
}

// An eventLog records handler events, each prefixed with the seconds elapsed since start.
type eventLog struct {
	mu    sync.Mutex // guards lines
	start time.Time
	lines []string
}

func (d *eventLog) add(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprintf("%.1f ", time.Since(d.start).Seconds())+fmt.Sprintf(format, args...))
}

func (d *eventLog) drain() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	lines := d.lines
	d.lines = nil
	return lines
}

// withCluster runs test in virtual time against a single-broker cluster with the topic "orders".
// The send function produces records given as "key value".
func withCluster(t *testing.T, test func(ctx context.Context, client *samsa.Client, send func(...string))) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		test(ctx, client, func(recs ...string) {
			for _, rec := range recs {
				key, value, _ := strings.Cut(rec, " ")
				_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value), Headers: []samsa.Header{{Key: "trace", Value: []byte(value)}}})
				require.NoError(t, err)
			}
		})
		require.NoError(t, producer.Close())
	})
}

// runHandlerFor runs fn as the group "mail" on the topic "orders" for the duration d.
func runHandlerFor(t *testing.T, ctx context.Context, client *samsa.Client, d time.Duration, cfg handle.Config, fn handle.Func) {
	t.Helper()
	cfg.Group, cfg.Topics = "mail", []string{"orders"}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	require.NoError(t, handle.Run(ctx, client, cfg, fn))
}

func noopHandler(context.Context, samsa.Record) error { return nil }

func listDeadLetters(t *testing.T, ctx context.Context, client *samsa.Client) (letters []handle.Letter) {
	t.Helper()
	for l, err := range handle.Letters(ctx, client, "mail") {
		require.NoError(t, err)
		letters = append(letters, l)
	}
	return letters
}

// awaitCompaction waits until compaction has left exactly want records in a topic.
func (f *fixture) awaitCompaction(topic string, want int) {
	left := -1
	for i := 0; i < 30 && left != want; i++ {
		time.Sleep(time.Minute)
		left = 0
		for _, err := range f.client.Topic(topic).Partition(0).Range(f.Context(), 0, -1) {
			require.NoError(f, err)
			left++
		}
	}
	require.Equal(f, want, left)
}

// fastCompactionTopicConfig returns the configuration of a topic that drops overwritten records and
// tombstones within minutes.
func fastCompactionTopicConfig(name string) samsa.TopicConfig {
	return samsa.TopicConfig{Name: name, Compact: true, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute}
}

func keyed(key, value string) samsa.Record {
	return samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)}
}

func withBrokers(t *testing.T, n int, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, cluster: samsatest.Start(t, n)}
		f.client = f.cluster.Client()
		test(f)
	})
}
