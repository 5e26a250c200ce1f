package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/handle"
)

const (
	jobGroup     = "mail"
	deadTopic    = jobGroup + ".dead"
	requeueTopic = jobGroup + ".again"
	doneTopic    = "done" // has a record for each handled job

	plainJob  = "plain"
	flakyJob  = "flaky"  // its first attempt fails
	slowJob   = "slow"   // its first attempt fails, and the retry waits long enough for the wait topic
	poisonJob = "poison" // it becomes a dead letter, and succeeds once it has been sent back
)

var jobKinds = []string{plainJob, flakyJob, slowJob, poisonJob}

// submit sends a job, which is scheduled unless delay is 0.
func (w *world) submit(kind string, delay time.Duration) {
	var headers []samsa.Header
	if delay > 0 {
		headers = append(headers, samsa.NotBefore(time.Now().Add(delay)))
	}
	w.serial++
	w.sendWithHeaders(jobsTopic, 0, headers, entry{value: fmt.Sprint(kind, "-", w.serial)})
}

// runHandler handles jobs until stop is called.
func (w *world) runHandler(client *samsa.Client, f handle.Func) (stop func() error) {
	ctx, cancel := context.WithCancel(w.ctx)
	result := make(chan error, 1)
	w.background.Go(func() {
		result <- handle.Run(ctx, client, handle.Config{
			Group: jobGroup, Topics: []string{jobsTopic + "*"}, Grace: time.Second,
			Consumer: samsa.ConsumerConfig{CommitInterval: 250 * time.Millisecond, SessionTimeout: 6 * time.Second},
		}, f)
	})
	return sync.OnceValue(func() error {
		cancel()
		return <-result
	})
}

func (w *world) startHandler() {
	producer := w.newProducer(w.client)
	var postponed sync.Map
	stop := w.runHandler(w.client, func(ctx context.Context, rec samsa.Record) error {
		job := string(rec.Value)
		kind, _, _ := strings.Cut(job, "-")
		_, attempt := handle.Current(ctx)
		_, repaired := w.repaired.Load(job)
		switch _, seen := postponed.LoadOrStore(job, true); {
		case kind == flakyJob && attempt == 1:
			return errInjected
		case kind == slowJob && !seen:
			return handle.Later(35*time.Second, nil)
		case kind == poisonJob && !repaired:
			return handle.Permanent(errInjected)
		case kind == poisonJob:
			time.Sleep(time.Second) // a cut should find it only among the requeued records
		}
		_, err := producer.Send(ctx, samsa.Record{Topic: doneTopic, Value: rec.Value})
		return err
	})
	w.stopHandler = func() { _ = stop() } // its cluster may be gone
}

func (w *world) letters(client *samsa.Client) (all []handle.Letter) {
	if !slices.Contains(unexported.KnownTopics(client), deadTopic) {
		return nil
	}
	for l, err := range handle.Letters(w.ctx, client, jobGroup) {
		w.must(err)
		all = append(all, l)
	}
	return all
}

// makeLetter returns the dead letters, which normally include a new one that is committed.
func (w *world) makeLetter() []handle.Letter {
	w.submit(poisonJob, 0)
	time.Sleep(time.Second)
	return w.letters(w.client)
}

func (w *world) sendBack(client *samsa.Client, letters []handle.Letter) {
	for _, l := range letters {
		w.repaired.Store(string(l.Record.Value), true)
	}
	if len(letters) > 0 {
		_ = handle.SendBack(w.ctx, client, jobGroup, letters...) // the others stay dead letters
	}
}

// sendBackInTwoSteps is like a SendBack that may not use transactions.
func (w *world) sendBackInTwoSteps(client *samsa.Client, letters []handle.Letter) {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	w.must(err)
	defer producer.Close()
	for _, l := range letters {
		r := l.Record
		w.repaired.Store(string(r.Value), true)
		stored := deadletter.Letter{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Time, Key: r.Key, Value: r.Value, Returns: l.Returns + 1}
		rec := samsa.Record{Topic: requeueTopic}
		rec.Key, rec.Value, rec.Headers = stored.Encode(jobGroup)
		if _, err := producer.Send(w.ctx, rec); err != nil {
			return // they stay dead letters
		}
	}
	_ = handle.Drop(w.ctx, client, jobGroup, letters...)
}

// finishJobs verifies that a handler of a restored cluster receives each job that has no result yet.
func (w *world) finishJobs(client *samsa.Client, jobs []entry) error {
	open := make(map[string]bool)
	for _, e := range jobs {
		open[e.value] = true
	}
	for _, e := range w.readLog(client, doneTopic, 0).entries {
		delete(open, e.value)
	}
	for _, l := range w.letters(client) {
		delete(open, string(l.Record.Value))
	}
	if len(open) == 0 {
		return nil
	}
	var mu sync.Mutex
	finished := newGate()
	stop := w.runHandler(client, func(_ context.Context, rec samsa.Record) error {
		mu.Lock()
		defer mu.Unlock()
		if delete(open, string(rec.Value)); len(open) == 0 {
			finished.open()
		}
		return nil
	})
	select {
	case <-finished.opened:
	case <-time.After(3 * time.Minute):
	}
	err := stop()
	if len(open) > 0 {
		return errors.Join(fmt.Errorf("the jobs %v are neither handled nor dead letters", slices.Sorted(maps.Keys(open))), err)
	}
	return err
}
