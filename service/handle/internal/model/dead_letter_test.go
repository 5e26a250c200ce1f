package model

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/transport"
)

func (c *cluster) letters() (letters []handle.Letter) {
	for l, err := range handle.Letters(c.t.Context(), c.broker.Client(), "g") {
		require.NoError(c.t, err)
		letters = append(letters, l)
	}
	return letters
}

func (c *cluster) letterValues() (values []string) {
	for _, l := range c.letters() {
		values = append(values, string(l.Record.Value))
	}
	return values
}

func (c *cluster) sendLettersBack() {
	require.NoError(c.t, handle.SendBack(c.t.Context(), c.broker.Client(), "g", c.letters()...))
}

// A writeFault replaces the requests that write a member's dead letters.
type writeFault func(ctx context.Context, m *member, call request) (transport.Frame, error)

func crashAfterWrite(ctx context.Context, m *member, call request) (transport.Frame, error) {
	_, _ = call(ctx)
	return crashBeforeWrite(ctx, m, call)
}

// crashAfterDeadLetter lets an earlier write pass, such as that of a concurrent retry.
func (c *cluster) crashAfterDeadLetter(ctx context.Context, m *member, call request) (transport.Frame, error) {
	resp, err := call(ctx)
	if len(c.letters()) == 0 {
		return resp, err
	}
	return crashBeforeWrite(ctx, m, call)
}

func crashBeforeWrite(_ context.Context, m *member, _ request) (transport.Frame, error) {
	m.kill()
	return transport.Frame{}, errLost
}

// startRejecter starts a member that rejects each record at its first call after a delay, and postpones it
// until then. Later calls copy the record to "out". It postpones the value "waits" forever.
func (c *cluster) startRejecter(batches bool, delay time.Duration, fault writeFault) *member {
	var rejected sync.Map
	var armed atomic.Bool
	due := time.Now().Add(delay)
	fn := func(ctx context.Context, rec samsa.Record) error {
		if string(rec.Value) == "waits" {
			return handle.Later(24*time.Hour, nil)
		}
		if time.Now().Before(due) {
			return handle.Later(time.Until(due), nil)
		}
		if _, again := rejected.LoadOrStore(string(rec.Value), true); again {
			return handle.Send(ctx, samsa.Record{Topic: "out", Value: rec.Value})
		}
		armed.Store(fault != nil)
		return handle.Permanent(errLost)
	}
	m := c.start(nil, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
		if !batches {
			return handle.Run(ctx, client, cfg, fn)
		}
		return handle.RunBatch(ctx, client, cfg, func(ctx context.Context, recs []samsa.Record) error {
			results := make(handle.Results, len(recs))
			for i, rec := range recs {
				results[i] = fn(ctx, rec)
			}
			return results
		})
	})
	m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
		if kind == protocol.Produce.Kind && armed.Load() {
			return fault(ctx, m, call)
		}
		return call(ctx)
	})
	return m
}

// rejectAndCrash has the record "a" rejected by a member that then crashes.
func (c *cluster) rejectAndCrash(fault writeFault) {
	m := c.startRejecter(false, 0, fault)
	c.produce(samsa.Record{Topic: "in", Key: []byte("k"), Value: []byte("a")})
	time.Sleep(20 * time.Second)
	require.True(c.t, m.dead.Load())
}

func (c *cluster) requireOutcomes(output, letters string) {
	c.t.Helper()
	var values []string
	for _, rec := range c.output() {
		values = append(values, string(rec.Value))
	}
	require.Equal(c.t, output, strings.Join(values, " "), "violates outcome: output")
	require.Equal(c.t, letters, strings.Join(c.letterValues(), " "), "violates outcome: dead letters")
}

func (c *cluster) requireJobs(want jobs.Counts) {
	c.t.Helper()
	counts, err := jobs.Count(c.t.Context(), c.broker.Client(), "g")
	require.NoError(c.t, err)
	require.Equal(c.t, want, counts)
	page, err := jobs.List(c.t.Context(), c.broker.Client(), "g", jobs.Query{})
	require.NoError(c.t, err)
	listed := make(map[jobs.State]int)
	for _, j := range page.Jobs {
		listed[j.State]++
	}
	require.Equal(c.t, want, jobs.Counts{
		Running: listed[jobs.Running], Retrying: listed[jobs.Retrying], Waiting: listed[jobs.Waiting],
		Scheduled: listed[jobs.Scheduled], Dead: listed[jobs.Dead], Incomplete: page.Incomplete,
	})
}

func (c *cluster) runCopier() {
	c.startCopier(nil)
	time.Sleep(30 * time.Second)
}

func (c *cluster) resetOffsets() {
	require.NoError(c.t, c.broker.Client().Group("g").Reset(c.t.Context(), samsa.StartEarliest, "in"))
}

func TestRecordStaysDeadAfterCrash(t *testing.T) {
	for name, tc := range map[string]struct {
		batches, requeued bool
		postponed         time.Duration
		scheduled         time.Duration
	}{
		"in memory":          {},
		"in a batch":         {batches: true},
		"sent back":          {requeued: true},
		"waiting":            {postponed: time.Minute},
		"scheduled":          {scheduled: time.Minute},
		"scheduled, retried": {scheduled: 10 * time.Second, postponed: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(c *cluster) {
				c.feed("waits", 0)
				c.schedule("a", tc.scheduled)
				if tc.requeued {
					m := c.startRejecter(false, 0, nil)
					time.Sleep(10 * time.Second)
					m.stop()
					c.sendLettersBack()
				}
				m := c.startRejecter(tc.batches, tc.postponed, c.crashAfterDeadLetter)
				time.Sleep(2 * time.Minute)
				require.True(c.t, m.dead.Load())
				counts, err := jobs.Count(c.t.Context(), c.broker.Client(), "g")
				require.NoError(c.t, err)
				if tc.postponed+tc.scheduled > 0 { // otherwise the crash may precede the attempt of the other record
					require.Equal(c.t, 1, counts.Retrying)
				}
				c.requireJobs(jobs.Counts{Retrying: counts.Retrying, Waiting: 1 - counts.Retrying, Dead: 1})

				successor := c.startRejecter(false, time.Hour, nil)
				time.Sleep(time.Minute)
				c.requireJobs(jobs.Counts{Retrying: 1, Dead: 1})
				successor.stop()
				c.sendLettersBack()
				c.runCopier()
				c.requireOutcomes("a", "")
			})
		})
	}
}

// The job's tombstone is in the wait topic, but the commit still has its intent.
func TestIntentOfFinishedJobIsDropped(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.feed("waits", 0)
		c.schedule("a", time.Minute)
		var writes atomic.Int32
		m := c.startRejecter(false, 0, func(ctx context.Context, m *member, call request) (transport.Frame, error) {
			if writes.Add(1) == 1 {
				return call(ctx)
			}
			return crashAfterWrite(ctx, m, call)
		})
		time.Sleep(2 * time.Minute)
		require.True(c.t, m.dead.Load())
		c.requireJobs(jobs.Counts{Retrying: 1, Dead: 1})
		c.schedule("waits", 0)
		c.runCopier()
		require.Empty(c.t, c.intents())
		c.requireJobs(jobs.Counts{Retrying: 1, Dead: 1})
	})
}

func (c *cluster) intents() (offsets []samsa.Offset) {
	info, err := c.broker.Client().Group("g").Info(c.t.Context())
	require.NoError(c.t, err)
	for _, p := range info.Partitions {
		for _, intent := range window.ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}).LetterIntents() {
			offsets = append(offsets, intent.Offset)
		}
	}
	return offsets
}

func TestChangesBetweenCrashAndTakeover(t *testing.T) {
	for name, tc := range map[string]struct {
		change          func(*cluster)
		output, letters string
	}{
		"none":      {func(*cluster) {}, "", "a"},
		"sent back": {(*cluster).sendLettersBack, "a", ""},
		"reset":     {(*cluster).resetOffsets, "a", "a"},
		"dropped": {func(c *cluster) {
			require.NoError(c.t, handle.Drop(c.t.Context(), c.broker.Client(), "g", c.letters()...))
			c.requireJobs(jobs.Counts{})
		}, "", ""},
		"dead letters deleted": {func(c *cluster) {
			require.NoError(c.t, c.broker.Client().DeleteTopic(c.t.Context(), "g.dead"))
			c.requireJobs(jobs.Counts{Waiting: 1})
		}, "a", ""},
		"source recreated": {func(c *cluster) {
			require.NoError(c.t, c.broker.Client().DeleteTopic(c.t.Context(), "in"))
			require.NoError(c.t, c.broker.Client().CreateTopic(c.t.Context(), samsa.TopicConfig{Name: "in", Partitions: 1}))
			c.feed("b", 0)
		}, "b", "a"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(c *cluster) {
				c.rejectAndCrash(crashAfterWrite)
				tc.change(c)
				c.runCopier()
				c.requireOutcomes(tc.output, tc.letters)
			})
		})
	}
}

func TestSentBackRecordIsHandledOnceAfterCompaction(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		cfg := samsa.TopicConfig{Name: "g.dead", Partitions: 1, Compact: true, MaxCompactionLag: time.Minute}
		require.NoError(c.t, c.broker.Client().CreateTopic(c.t.Context(), cfg))
		c.rejectAndCrash(crashAfterWrite)
		c.sendLettersBack()
		time.Sleep(20 * time.Minute)
		for rec, err := range c.broker.Client().Topic("g.dead").Partition(0).Range(c.t.Context(), 0, -1) {
			require.NoError(c.t, err)
			require.Empty(c.t, rec.Value, "the dead letter has been compacted")
		}
		c.runCopier()
		c.requireOutcomes("a", "")
	})
}

func TestRecordIsHandledAfterCrashBeforeItsDeadLetter(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.rejectAndCrash(crashBeforeWrite)
		c.requireJobs(jobs.Counts{Waiting: 1})
		c.runCopier()
		c.requireOutcomes("a", "")
	})
}

func TestEarlierDeadLetterDoesNotFinishReplayedRecord(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.rejectAndCrash(crashAfterWrite)
		require.NoError(c.t, handle.Drop(c.t.Context(), c.broker.Client(), "g", c.letters()...))
		c.resetOffsets()
		m := c.startRejecter(false, 0, crashBeforeWrite)
		time.Sleep(20 * time.Second)
		require.True(c.t, m.dead.Load())
		c.runCopier()
		c.requireOutcomes("a", "")
	})
}

func TestLateDeadLetterIsTheOutcome(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		var once sync.Once
		m := c.startRejecter(false, 0, func(ctx context.Context, m *member, call request) (transport.Frame, error) {
			once.Do(func() { c.deliverLate(9*time.Second, call) })
			return hang(ctx)
		})
		time.Sleep(5 * time.Second)
		c.feed("a", 100*time.Millisecond)
		m.setInterceptor(func(ctx context.Context, _ transport.Kind, _ request) (transport.Frame, error) { return hang(ctx) })
		c.runCopier()
		c.requireOutcomes("", "a")
	})
}

func TestUnacknowledgedDeadLetterIsTheOutcome(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		until := time.Now().Add(20 * time.Second)
		c.startRejecter(false, 0, func(ctx context.Context, _ *member, call request) (transport.Frame, error) {
			resp, err := call(ctx)
			if time.Now().Before(until) {
				return hang(ctx)
			}
			return resp, err
		})
		c.feed("a", time.Minute)
		c.requireOutcomes("", "a")
		c.requireJobs(jobs.Counts{Dead: 1})
	})
}

func TestUnreadableDeadLettersStallNoKey(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.rejectAndCrash(crashAfterWrite)
		c.denyLetters.Store(true)
		c.produce(samsa.Record{Topic: "in", Key: []byte("k"), Value: []byte("b")})
		c.runCopier()
		c.denyLetters.Store(false)
		require.Len(c.t, c.output(), 2)
		require.True(c.t, c.searchFailed.Load())
		time.Sleep(5 * time.Minute)
		c.requireOutcomes("a b", "")
	})
}

func TestDeadLetterIsDeletedWhenItsTopicReturns(t *testing.T) {
	withClusterOf(t, threeBrokers, 1, func(c *cluster) {
		client := c.broker.Client()
		require.NoError(c.t, client.CreateTopic(c.t.Context(), samsa.TopicConfig{Name: "g.dead", Partitions: 1, Replicas: 1, MinISR: 1, Compact: true}))
		c.rejectAndCrash(crashAfterWrite)
		c.produce(samsa.Record{Topic: "in", Key: []byte("k"), Value: []byte("b")})
		info, err := client.Topic("g.dead").Partition(0).Info(c.t.Context())
		require.NoError(c.t, err)
		down := c.machines[info.Leader-1]
		require.NoError(c.t, down.broker.Close())
		c.broker = c.machines[int(info.Leader)%len(c.machines)].broker
		time.Sleep(10 * time.Second)
		c.runCopier()
		require.Len(c.t, c.output(), 2)
		c.open(down)
		time.Sleep(time.Minute)
		c.requireOutcomes("a b", "")
	})
}

const massRejecterWorkers = 256

// startMassRejecter starts a member whose workers reject every record. Each of its writes takes the given time.
func (c *cluster) startMassRejecter(write func(transport.Kind) time.Duration, calls *atomic.Int32) *member {
	slowWrites := func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
		if slices.Contains(writeKinds, kind) && !sleep.For(ctx, write(kind)) {
			return transport.Frame{}, errLost
		}
		return call(ctx)
	}
	return c.start(slowWrites, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
		cfg.Workers = massRejecterWorkers
		return handle.Run(ctx, client, cfg, func(context.Context, samsa.Record) error {
			calls.Add(1)
			return handle.Permanent(errLost)
		})
	})
}

func TestMoreRecordsFailAtOnceThanACommitHasIntents(t *testing.T) {
	for name, test := range map[string]struct {
		records int
		crashes int // of members that have committed as many intents as they could, but have written no dead letter
		repeats int // the limit on handler calls beyond one per record
	}{
		"for longer than the timeout of a write": {records: 2000},
		"after a takeover":                       {records: 300, crashes: 1},
		"after two takeovers":                    {records: 300, crashes: 2, repeats: massRejecterWorkers}, // no intent is free, so each times out once
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(c *cluster) {
				recs := make([]samsa.Record, test.records)
				for i := range recs {
					recs[i] = samsa.Record{Topic: "in", Value: fmt.Append(nil, i)}
				}
				c.produce(recs...)
				inherited := 0
				for range test.crashes {
					hangingLetters := map[transport.Kind]time.Duration{protocol.Produce.Kind: time.Hour}
					m := c.startMassRejecter(func(kind transport.Kind) time.Duration { return hangingLetters[kind] }, new(atomic.Int32))
					time.Sleep(sessionTimeout + 2*time.Second) // it takes over when its predecessor's session expires
					m.kill()
					require.Greater(c.t, len(c.intents()), inherited)
					inherited = len(c.intents())
				}
				var calls atomic.Int32
				c.startMassRejecter(func(transport.Kind) time.Duration { return 40 * time.Millisecond }, &calls)
				time.Sleep(2 * time.Minute)
				require.Len(c.t, c.letters(), test.records)
				require.LessOrEqual(c.t, int(calls.Load()), test.records+test.repeats)
				require.Empty(c.t, c.intents())
			})
		})
	}
}
