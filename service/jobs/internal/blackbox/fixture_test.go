package blackbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/jobs"
)

// A fixture is a cluster in virtual time, in which the group "mail" handles the topic "orders".
type fixture struct {
	*testing.T
	cluster *samsatest.Cluster
	client  *samsa.Client
	config  handle.Config
	denied  sync.Map // operations, alone or followed by a topic

	mu    sync.Mutex
	calls []string
}

func withFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, config: handle.Config{
			Group: "mail", Topics: []string{"orders"}, Backoff: func(int) time.Duration { return time.Hour }, Logger: slog.New(slog.DiscardHandler),
		}}
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			_, all := f.denied.Load(string(r.Operation))
			if _, one := f.denied.Load(string(r.Operation) + " " + r.Topic); one || all {
				return errors.New("not allowed")
			}
			return nil
		}}})
		f.client = f.cluster.Client()
		for _, name := range []string{"orders", "out"} {
			require.NoError(t, f.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name}))
		}
		test(f)
	})
}

// settle waits for the next commits and heartbeats.
func settle() { time.Sleep(7 * time.Second) }

// handle acts on the beginning of the record's value.
func (f *fixture) handle(ctx context.Context, rec samsa.Record) error {
	value := string(rec.Value)
	f.mu.Lock()
	f.calls = append(f.calls, value)
	f.mu.Unlock()
	_, attempt := handle.Current(ctx)
	switch {
	case strings.HasPrefix(value, "fail"):
		return fmt.Errorf("failure %d", attempt)
	case strings.HasPrefix(value, "dead"):
		return handle.Permanent(errors.New("rejected"))
	case strings.HasPrefix(value, "hang"):
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

func (f *fixture) start() (stop func()) { return f.startWith(f.handle) }

func (f *fixture) startWith(fn handle.Func) (stop func()) {
	defer settle()
	return f.cluster.Go(f, func(ctx context.Context) error { return handle.Run(ctx, f.client, f.config, fn) })
}

// takeCalls returns the values that the handler has received since the last call.
func (f *fixture) takeCalls() (values []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	values, f.calls = f.calls, nil
	return values
}

// send produces records given as "key value", with an optional delay as the third word.
func (f *fixture) send(specs ...string) {
	var recs []samsa.Record
	for _, spec := range specs {
		words := strings.Fields(spec)
		rec := samsa.Record{Topic: "orders", Key: []byte(words[0]), Value: []byte(words[1])}
		if delay, err := time.ParseDuration(words[len(words)-1]); err == nil {
			rec.Headers = []samsa.Header{samsa.NotBefore(time.Now().Add(delay))}
		}
		recs = append(recs, rec)
	}
	f.produce(recs...)
}

func (f *fixture) produce(recs ...samsa.Record) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	_, err = p.SendAll(f.Context(), recs)
	require.NoError(f, errors.Join(err, p.Close()))
}

// scheduler returns a function that sends a job whose value is its ID.
func (f *fixture) scheduler() func(id string, delay time.Duration) {
	s, err := scheduler.New(f.client, f.config.Logger, 0)
	require.NoError(f, err)
	f.Cleanup(func() { require.NoError(f, s.Close()) })
	return func(id string, delay time.Duration) {
		require.NoError(f, s.Send(f.Context(), scheduler.Request{Record: samsa.Record{Topic: "orders", Value: []byte(id)}, ID: id, Due: time.Now().Add(delay)}))
	}
}

// list returns the jobs of all pages.
func (f *fixture) list(q jobs.Query) (all []jobs.Job) {
	for {
		page, err := jobs.List(f.Context(), f.client, "mail", q)
		require.NoError(f, err)
		require.Empty(f, page.Incomplete)
		if all, q.After = append(all, page.Jobs...), page.Next; q.After == "" {
			return all
		}
	}
}

func (f *fixture) summary(q jobs.Query) (lines []string) {
	for _, j := range f.list(q) {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s %d %s", j.State, j.Record.Value, j.Attempts, j.Error)))
	}
	return lines
}

func (f *fixture) count() jobs.Counts {
	n, err := jobs.Count(f.Context(), f.client, "mail")
	require.NoError(f, err)
	return n
}

func (f *fixture) job(value string) jobs.Job {
	f.Helper()
	all := f.list(jobs.Query{})
	i := slices.IndexFunc(all, func(j jobs.Job) bool { return string(j.Record.Value) == value })
	require.NotEqual(f, -1, i, "no job %q", value)
	return all[i]
}

func (f *fixture) cancel(ref string) bool {
	f.Helper()
	inTime, err := jobs.Cancel(f.Context(), f.client, "mail", ref)
	require.NoError(f, err)
	return inTime
}

func (f *fixture) runNow(ref string) bool {
	f.Helper()
	inTime, err := jobs.RunNow(f.Context(), f.client, "mail", ref)
	require.NoError(f, err)
	return inTime
}

func (f *fixture) requireUnknown(ref string) {
	f.Helper()
	_, err := jobs.Cancel(f.Context(), f.client, "mail", ref)
	require.ErrorIs(f, err, jobs.ErrUnknownJob)
	_, err = jobs.RunNow(f.Context(), f.client, "mail", ref)
	require.ErrorIs(f, err, jobs.ErrUnknownJob)
}

func (f *fixture) records(topic string) (recs []samsa.Record) {
	for rec, err := range f.client.Topic(topic).Partition(0).Range(f.Context(), 0, -1) {
		require.NoError(f, err)
		recs = append(recs, rec)
	}
	return recs
}
