package samsatest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// onBothClocks runs a test on the real clock and in a bubble.
func onBothClocks(t *testing.T, test func(*testing.T)) {
	t.Run("real clock", test)
	t.Run("bubble", func(t *testing.T) { synctest.Test(t, test) })
}

// A recordingT records the failures of a test that is expected to fail.
type recordingT struct {
	testing.TB
	mu       sync.Mutex
	failures []string
	cleanups []func()
}

func (r *recordingT) Errorf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recordingT) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	panic(r)
}

func (r *recordingT) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

// finish runs the cleanup functions, and returns the failure messages.
func (r *recordingT) finish() []string {
	for _, f := range slices.Backward(r.cleanups) {
		f()
	}
	return r.failures
}

// failureOf runs a test with its cleanup functions, and returns its failure messages.
func failureOf(t *testing.T, test func(testing.TB)) string {
	t.Helper()
	r := &recordingT{TB: t}
	func() {
		defer func() {
			if p := recover(); p != nil && p != r {
				panic(p)
			}
		}()
		test(r)
	}()
	require.NotEmpty(t, r.finish(), "the test did not fail")
	return strings.Join(r.failures, "\n")
}

func values(all ...string) (recs []samsatest.Record) {
	for _, v := range all {
		recs = append(recs, samsatest.Record{Value: v})
	}
	return recs
}

// A received collects the values that a consumer or handler has processed.
type received struct {
	mu     sync.Mutex
	values []string
}

func (r *received) add(_ context.Context, rec samsa.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values = append(r.values, string(rec.Value))
	return nil
}

func (r *received) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.values)
}

// A reader is one way for a service to pass the records of a topic to fn.
type reader func(ctx context.Context, client *samsa.Client, group, topic string, fn handle.Func) error

func runHandler(ctx context.Context, client *samsa.Client, group, topic string, fn handle.Func) error {
	return handle.Run(ctx, client, handle.Config{Group: group, Topics: []string{topic}}, fn)
}

func runLoop(ctx context.Context, client *samsa.Client, group, topic string, fn handle.Func) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{topic}, AllPartitions: group == ""})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(ctx) {
		if err == nil {
			err = fn(ctx, rec)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runPoll never commits.
func runPoll(ctx context.Context, client *samsa.Client, group, topic string, fn handle.Func) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{topic}, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for {
		recs, err := consumer.Poll(ctx, 10)
		for _, rec := range recs {
			if err == nil {
				err = fn(ctx, rec)
			}
		}
		if err != nil {
			return err
		}
	}
}

var groupReaders = map[string]reader{"handler": runHandler, "loop": runLoop, "manual poll": runPoll}

func goRead(t testing.TB, c *samsatest.Cluster, read reader, group, topic string, fn handle.Func) (stop func()) {
	return c.Go(t, func(ctx context.Context) error { return read(ctx, c.Client(), group, topic, fn) })
}

func producerOf(t testing.TB, client *samsa.Client, cfg samsa.ProducerConfig) *samsa.Producer {
	p, err := client.NewProducer(cfg)
	require.NoError(t, err)
	return p
}

func consumerOf(t testing.TB, client *samsa.Client, cfg samsa.ConsumerConfig) *samsa.Consumer {
	c, err := client.NewConsumer(cfg)
	require.NoError(t, err)
	return c
}
