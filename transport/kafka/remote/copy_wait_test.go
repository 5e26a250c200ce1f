package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

const (
	waitingDelay   = time.Minute
	scheduledDelay = 2 * time.Minute
)

// A waitingFixture has the group "mail" with waiting records in the source's topic "jobs": a queue
// behind a record that has failed once, and a scheduled record. Other records are finished, and the
// first ones are deleted, so that all offsets differ in the target.
type waitingFixture struct {
	t        *testing.T
	from, to *samsa.Client
	target   copyTarget
	began    time.Time
	want     []string // the calls of a handler that takes over
}

var mailConfig = handle.Config{Group: "mail", Topics: []string{"jobs"}, Backoff: func(int) time.Duration { return waitingDelay }}

func newWaitingFixture(t *testing.T, target copyTarget, queued int) *waitingFixture {
	f := &waitingFixture{t: t, from: openSamsaBroker(t, samsa.Config{}).Client(), target: target, to: target.dial(t)}
	for _, client := range []*samsa.Client{f.from, f.to} {
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "jobs"}))
	}
	f.began = time.Now()
	job := func(key string, value any, headers ...samsa.Header) samsa.Record {
		return samsa.Record{Topic: "jobs", Key: []byte(key), Value: fmt.Append(nil, value), Headers: headers}
	}
	recs := []samsa.Record{job("done", "deleted"), job("done", "deleted"), job("later", "scheduled", samsa.NotBefore(f.began.Add(scheduledDelay)))}
	for i := range queued {
		recs, f.want = append(recs, job("queue", i)), append(f.want, fmt.Sprintf("%d: attempt %d in minute 1", i, max(2-i, 1)))
	}
	f.want = append(f.want, "scheduled: attempt 1 in minute 2")
	producer, err := f.from.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.SendAll(t.Context(), append(recs, job("done", "finished")))
	require.NoError(t, errors.Join(err, producer.Close()))
	stop := startHandlers(t.Context(), t, f.from, mailConfig, func(_ context.Context, rec samsa.Record) error {
		if string(rec.Key) == "queue" {
			return errors.New("no connection")
		}
		return nil
	})
	time.Sleep(45 * time.Second)
	stop()
	f.deleteBefore(2)
	return f
}

func (f *waitingFixture) deleteBefore(offset samsa.Offset) {
	_, err := f.from.Topic("jobs").Partition(0).DeleteBefore(f.t.Context(), offset)
	require.NoError(f.t, err)
}

func (f *waitingFixture) copy(groups ...string) error {
	return Copy(f.t.Context(), f.from, f.to, "jobs", groups...)
}

// handleInTarget runs handlers until all records are due, and returns their calls.
func (f *waitingFixture) handleInTarget() (calls []string) {
	var mu sync.Mutex
	topicID := storedKey(f.t, f.to, "jobs", 0).TopicID
	stop := startHandlers(f.t.Context(), f.t, f.to, mailConfig, func(ctx context.Context, rec samsa.Record) error {
		mu.Lock()
		defer mu.Unlock()
		_, attempt := handle.Current(ctx)
		calls = append(calls, fmt.Sprintf("%s: attempt %d in minute %d", rec.Value, attempt, time.Since(f.began)/time.Minute))
		if rec.StoredPartition().TopicID != topicID || string(rec.Key) == "later" && rec.Offset != 0 {
			f.t.Errorf("record %+v does not refer to the target", rec)
		}
		return nil
	})
	time.Sleep(time.Until(f.began.Add(scheduledDelay + 5*time.Second)))
	stop()
	return calls
}

func TestCopyMovesWaitingRecords(t *testing.T) {
	for name, tt := range map[string]struct {
		start  func(*testing.T) copyTarget
		queued int
	}{
		"listed in the commit": {startFakeKafkaTarget, 3},
		"too many to list":     {startSamsaTarget, 4200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newWaitingFixture(t, tt.start(t), tt.queued)
				require.NoError(t, f.copy())
				require.NoError(t, f.copy(), "a second call must not duplicate them")
				require.Equal(t, f.want, f.handleInTarget())
				require.ErrorContains(t, f.copy("mail"), "delete its offsets there")
			})
		})
	}
}

func TestCopyOfWaitingRecordsResumesAfterInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newWaitingFixture(t, startSamsaTarget(t), 3)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		faults := new(interrupter)
		faults.schedule(protocol.Produce.Kind, 1, responseLost, cancel)
		to := dialTransport(t, f.target.addrs, interruptedTransport{f.target.transport(), faults})
		require.ErrorContains(t, Copy(ctx, f.from, to, "jobs"), "wait topic")
		require.NoError(t, f.copy())
		require.Equal(t, f.want, f.handleInTarget())
	})
}

func TestCopyKeepsScheduledRecordsAfterReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newWaitingFixture(t, startSamsaTarget(t), 3)
		require.NoError(t, f.from.Group("mail").Reset(t.Context(), samsa.StartLatest))
		require.NoError(t, f.copy())
		require.Equal(t, f.want[3:], f.handleInTarget())
	})
}

func TestCopyRefusesToLoseWaitingRecords(t *testing.T) {
	waitTopic := topics.WaitTopic("mail", "jobs")
	alterTarget := func(cfg samsa.TopicConfig) func(*waitingFixture) {
		return func(f *waitingFixture) { require.NoError(f.t, f.to.AlterTopic(f.t.Context(), cfg)) }
	}
	for want, prepare := range map[string]func(*waitingFixture){
		"2 of its waiting records have been removed": func(f *waitingFixture) { f.deleteBefore(4) },
		"before a scheduled one is due":              alterTarget(samsa.TopicConfig{Name: "jobs", Retention: time.Minute}),
		"RetentionBytes could delete a scheduled":    alterTarget(samsa.TopicConfig{Name: "jobs", RetentionBytes: 1 << 30}),
		"the source client cannot see":               func(f *waitingFixture) { require.NoError(f.t, f.from.DeleteTopic(f.t.Context(), waitTopic)) },
		"would delete waiting records": func(f *waitingFixture) {
			require.NoError(f.t, f.to.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: waitTopic}))
		},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newWaitingFixture(t, startSamsaTarget(t), 3)
				prepare(f)
				before := unexported.KnownTopics(f.to)
				require.ErrorContains(t, f.copy("mail"), want)
				require.ErrorContains(t, Copy(t.Context(), f.from, f.to, waitTopic), "skip it")
				require.Equal(t, before, unexported.KnownTopics(f.to))
				require.Empty(t, formatTopic(t, f.to, "jobs"))
			})
		})
	}
}
