package trim_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

// The model sends jobs to a kept topic while brokers lose power, instances crash, partitions are added, and a group is
// renamed. Each instance runs a trimmer, and so does the sender. The rules are:
//
//   - early: no record is deleted until every role has committed past it, and a minute has passed.
//   - lost: in the end, every role has handled every job, and the rejected ones are dead letters.
//   - restore: a restored cluster has all records from each role's commits on.
//   - freed: in the end, the topic is empty.
func TestModel(t *testing.T) {
	sample.Seeds(t, 1, 2, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			for range 60 {
				w.act()
				time.Sleep(time.Duration(1+w.rng.IntN(40)) * time.Second)
				w.checkNotEarly()
			}
			w.checkRestore()
			w.finish()
		})
	})
}

const (
	uploader = "upload" // a named handler, with retries and dead letters
	auditor  = "audit"  // a named process, which starts late
	indexer  = "index"  // a handler that is not named, has transactional output, and is renamed
)

var (
	roles    = []string{uploader, auditor, indexer}
	groupsOf = map[string][]string{uploader: {"upload"}, auditor: {"audit.inputs"}, indexer: {"index", "search"}}

	queue   = service.JSON("queue", func(j job) string { return fmt.Sprint(j.N % 7) }).With(samsa.TopicConfig{Partitions: 2}).KeepUntilHandled(uploader, auditor)
	indexed = service.JSON[int]("indexed", nil).With(samsa.TopicConfig{Partitions: 1})
	discard = slog.New(slog.DiscardHandler)
)

type job struct {
	N         int
	FailUntil time.Time // for the uploader
	Rejected  bool      // by the uploader
}

type progress struct {
	role      string
	partition samsa.PartitionID
}

// An observation has the highest commits that the model has seen.
type observation struct {
	began   time.Time
	commits map[progress]samsa.Offset
}

type world struct {
	*samsatest.Cluster
	t      *testing.T
	rng    *rand.Rand
	store  backup.Store
	sender *service.App

	deployed   map[string]*samsatest.Deployment // by role
	renamed    bool
	partitions int
	sent       []job
	history    []observation
	handled    sync.Map // the keys are from handledKey
}

func handledKey(role string, j job) string { return fmt.Sprint(role, j.N) }

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), store: storetest.Memory(), deployed: make(map[string]*samsatest.Deployment), partitions: 2}
	w.Cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Logger: discard})
	var err error
	w.sender, err = service.Open(t.Context(), service.Config{Client: w.Client(), Logger: discard})
	w.must(err)
	t.Cleanup(func() { w.sender.Close() })
	w.must(queue.Create(t.Context(), w.sender))
	w.Go(t, func(ctx context.Context) error {
		return backup.Run(ctx, w.Client(), w.store, backup.Config{Logger: discard})
	})
	w.start(uploader)
	w.start(indexer)
	time.Sleep(20 * time.Second) // a group that is not named counts once it has joined
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	require.NoError(w.t, err)
}

func (w *world) start(role string) {
	if d := w.deployed[role]; d != nil {
		d.Scale(w.t, 1+w.rng.IntN(2))
	} else {
		w.deployed[role] = w.Deploy(w.t, w.build(role, false))
	}
}

func (w *world) build(role string, renamed bool) func(*samsa.Client) (samsatest.Service, error) {
	return func(client *samsa.Client) (samsatest.Service, error) {
		app, err := service.Open(w.t.Context(), service.Config{Client: client, Logger: discard})
		if err == nil {
			w.register(app, role, renamed)
		}
		return app, err
	}
}

func (w *world) register(app *service.App, role string, renamed bool) {
	done := func(j job) error {
		w.handled.Store(handledKey(role, j), true)
		return nil
	}
	switch role {
	case uploader:
		service.Handle(app, uploader, queue, func(_ context.Context, j job) error {
			if wait := time.Until(j.FailUntil); wait > 0 {
				return handle.Later(wait, nil)
			}
			if j.Rejected {
				return handle.Permanent(errors.New("rejected"))
			}
			return done(j)
		})
	case auditor:
		p := service.NewProcess(app, auditor, service.JSONState[int]("audited"))
		service.On(p, queue, nil, func(_ context.Context, j job, _ *int) error { return done(j) })
	case indexer:
		name, former := "index", ""
		if renamed {
			name, former = "search", "index"
		}
		service.Handle(app, name, queue, func(ctx context.Context, j job) error {
			return errors.Join(indexed.Send(ctx, app, j.N), done(j))
		}, func(c *handle.Config) { c.FormerGroup = former })
	}
}

func (w *world) act() {
	ctx, role := w.t.Context(), roles[w.rng.IntN(len(roles))]
	switch n := w.rng.IntN(20); {
	case n < 8:
		w.send()
	case n < 11:
		w.start(role)
	case n < 13 && w.deployed[role] != nil:
		w.deployed[role].Scale(w.t, 0)
	case n < 15 && w.deployed[role] != nil:
		w.deployed[role].Crash()
	case n == 15 && w.partitions < 4:
		w.partitions++
		w.must(w.Client().AddPartitions(ctx, "queue", w.partitions))
	case n == 16 && !w.renamed:
		w.rename()
	case n > 16:
		id := w.Brokers()[w.rng.IntN(3)]
		w.must(w.PowerFail(id))
		time.Sleep(time.Duration(w.rng.IntN(20)) * time.Second)
		w.must(w.Restart(ctx, id))
		w.must(w.Broker(id).Ready(ctx))
	}
}

// rename waits until the group has no scheduled jobs, which would pause its successor.
func (w *world) rename() {
	w.start(indexer)
	time.Sleep(6 * time.Minute)
	w.deployed[indexer].Replace(w.t, w.build(indexer, true))
	w.renamed = true
}

func (w *world) send() {
	for range 1 + w.rng.IntN(4) {
		j, kind := job{N: len(w.sent)}, w.rng.IntN(12)
		j.Rejected = kind == 0
		if kind == 1 {
			j.FailUntil = time.Now().Add(3 * time.Minute)
		}
		rec, err := queue.Record(j)
		w.must(err)
		if kind == 2 { // the handlers commit past it before it is due
			rec.Headers = append(rec.Headers, samsa.NotBefore(time.Now().Add(5*time.Minute)))
		}
		_, err = w.sender.Producer().Send(w.t.Context(), rec)
		w.must(err)
		w.sent = append(w.sent, j)
	}
}

func (w *world) partitionsIn(client *samsa.Client) []samsa.PartitionInfo {
	info, err := client.Topic("queue").Info(w.t.Context())
	w.must(err)
	return info.Partitions
}

// raiseCommits raises the entries of highest to the commits in a cluster.
func (w *world) raiseCommits(client *samsa.Client, highest map[progress]samsa.Offset) {
	for role, groups := range groupsOf {
		for _, group := range groups {
			info, err := client.Group(group).Info(w.t.Context())
			if !errors.Is(err, samsa.ErrUnknownGroup) {
				w.must(err)
			}
			for _, p := range info.Partitions {
				if key := (progress{role, p.Partition}); p.Topic == "queue" {
					highest[key] = max(highest[key], p.Committed)
				}
			}
		}
	}
}

func (w *world) requireStartsAtMost(rule string, partitions []samsa.PartitionInfo, commits map[progress]samsa.Offset) {
	for _, p := range partitions {
		for _, role := range roles {
			if commit := commits[progress{role, p.ID}]; p.Start > commit {
				w.t.Fatalf("violates %s: partition %d starts at %d, but %s had committed only %d", rule, p.ID, p.Start, role, commit)
			}
		}
	}
}

func (w *world) checkNotEarly() {
	partitions := w.partitionsIn(w.Client())
	now := observation{time.Now(), make(map[progress]samsa.Offset)}
	if len(w.history) > 0 {
		now.commits = maps.Clone(w.history[len(w.history)-1].commits)
	}
	w.raiseCommits(w.Client(), now.commits)
	w.history = append(w.history, now)
	oldest := slices.IndexFunc(w.history, func(o observation) bool { return now.began.Sub(o.began) <= time.Minute })
	w.requireStartsAtMost("early", partitions, w.history[oldest].commits)
}

func (w *world) checkRestore() {
	restored := samsatest.SetupConfig(w.t, samsatest.Config{Brokers: 3, Logger: discard})
	defer restored.Close()
	_, err := backup.Restore(w.t.Context(), restored.Client(), w.store, backup.RestoreConfig{})
	w.must(err)
	commits := make(map[progress]samsa.Offset)
	w.raiseCommits(restored.Client(), commits)
	w.requireStartsAtMost("restore", w.partitionsIn(restored.Client()), commits)
}

func (w *world) finish() {
	for _, role := range roles {
		w.start(role)
	}
	for range 30 {
		time.Sleep(20 * time.Second)
		w.checkNotEarly()
	}
	dead := make(map[int]bool)
	for letter, err := range handle.Letters(w.t.Context(), w.Client(), uploader) {
		w.must(err)
		j, err := queue.Codec.Decode(letter.Record.Value)
		w.must(err)
		dead[j.N] = true
	}
	for _, j := range w.sent {
		for _, role := range roles {
			if _, handled := w.handled.Load(handledKey(role, j)); !handled && !(role == uploader && j.Rejected && dead[j.N]) {
				w.t.Fatalf("violates lost: %s has not got job %+v", role, j)
			}
		}
	}
	for _, p := range w.partitionsIn(w.Client()) {
		if p.Start < p.HighWatermark {
			w.t.Fatalf("violates freed: partition %d has the offsets %d to %d", p.ID, p.Start, p.HighWatermark)
		}
	}
}
