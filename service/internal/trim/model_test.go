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
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
)

// The model sends jobs to a kept topic while brokers lose power, instances crash, partitions are added, and a group is
// reset and renamed. Some jobs are postponed. Each instance runs a trimmer, and so does the sender. In the end, the
// cluster is restored from its backup, and both clusters finish the work. The rules are:
//
//   - early: no record is deleted until every role has finished it or has a copy, and a minute has passed.
//   - restore: a restored cluster has all records that a role needs.
//   - freed: the topic becomes empty, although a job is still postponed.
//   - lost: in the end, every role has handled every job, and the rejected ones are dead letters.
//   - order: each role finishes the jobs of a key in the order of their partition, unless they were scheduled.
//   - once: the indexer has one output for each job. A reset repeats only jobs that were finished.
//
// Package internal/test/processes lets the latest release take over jobs whose records are deleted.
func TestModel(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(2), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			w.run(50)
			w.sendJob(job{FailUntil: time.Now().Add(25 * time.Minute)}, time.Time{})
			w.run(10)
			restored := w.restore()
			w.finish(restored)
		})
	})
}

const (
	uploader = "upload" // a named handler, with retries and dead letters
	auditor  = "audit"  // a named process, which starts late
	indexer  = "index"  // a handler that is not named, has retries and transactional output, and is reset and renamed
)

var (
	roles    = []string{uploader, auditor, indexer}
	groupsOf = map[string][]string{uploader: {"upload"}, auditor: {"audit.inputs"}, indexer: {"index", "search"}}

	queue   = service.JSON("queue", job.key).With(samsa.TopicConfig{Partitions: 2}).KeepUntilHandled(uploader, auditor)
	indexed = service.JSON[int]("indexed", nil).With(samsa.TopicConfig{Partitions: 1})
	discard = slog.New(slog.DiscardHandler)
)

type job struct {
	N         int
	FailUntil time.Time // for the uploader and the indexer
	Rejected  bool      // by the uploader
}

func (j job) key() string { return fmt.Sprint("k", j.N%7) }

type sentJob struct {
	job
	partition samsa.PartitionID
	scheduled bool
}

type work struct {
	role string
	job  int
}

type progress struct {
	role      string
	partition samsa.PartitionID
}

// An observation has the highest commits that the model has seen, each advanced past its jobs in a wait topic.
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
	sent       []sentJob
	history    []observation
	repeats    map[int]int // by job, the resets since the indexer has finished it

	mu       sync.Mutex
	finished map[work]int // see rank
}

// rank returns the position of a role's first success with a job among all first successes, or 0.
func (w *world) rank(role string, j job) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.finished[work{role, j.N}]
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), store: storetest.Memory(), deployed: make(map[string]*samsatest.Deployment), partitions: 2}
	w.repeats = make(map[int]int)
	w.finished = make(map[work]int)
	w.Cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Logger: discard})
	var err error
	w.sender, err = service.Open(t.Context(), service.Config{Client: w.Client(), Logger: discard})
	w.must(err)
	t.Cleanup(func() { w.sender.Close() })
	w.must(queue.Create(t.Context(), w.sender))
	w.must(indexed.Create(t.Context(), w.sender))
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
		w.deployed[role] = w.Deploy(w.t, w.build(role, w.renamed))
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
		w.mu.Lock()
		defer w.mu.Unlock()
		if key := (work{role, j.N}); w.finished[key] == 0 {
			w.finished[key] = len(w.finished) + 1
		}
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
			if wait := time.Until(j.FailUntil); wait > 0 {
				return handle.Later(wait, nil)
			}
			return errors.Join(indexed.Send(ctx, app, j.N), done(j))
		}, func(c *handle.Config) { c.FormerGroup = former })
	}
}

func (w *world) run(steps int) {
	for range steps {
		w.act()
		time.Sleep(time.Duration(1+w.rng.IntN(40)) * time.Second)
		w.checkNotEarly()
	}
}

func (w *world) act() {
	ctx, role := w.t.Context(), roles[w.rng.IntN(len(roles))]
	switch n := w.rng.IntN(21); {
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
	case n == 17:
		w.reset()
	case n > 17:
		id := w.Brokers()[w.rng.IntN(3)]
		w.must(w.PowerFail(id))
		time.Sleep(time.Duration(w.rng.IntN(20)) * time.Second)
		w.must(w.Restart(ctx, id))
		w.must(w.Broker(id).Ready(ctx))
	}
}

// rename rolls back if the group has waiting jobs, which pause its successor, and tries again after those.
func (w *world) rename() {
	w.start(indexer)
	d := w.deployed[indexer]
	d.Replace(w.t, w.build(indexer, true))
	time.Sleep(3 * time.Minute)
	if _, err := w.Client().Group("index").Info(w.t.Context()); !errors.Is(err, samsa.ErrUnknownGroup) {
		d.Replace(w.t, w.build(indexer, false))
		w.awaitPostponedJobs()
		d.Replace(w.t, w.build(indexer, true))
		time.Sleep(3 * time.Minute)
	}
	w.renamed = true
}

// reset makes the indexer read all remaining records again.
func (w *world) reset() {
	w.deployed[indexer].Scale(w.t, 0)
	time.Sleep(3 * time.Minute) // until the sessions and transactions of crashed instances have expired
	for n := range w.countOutputs() {
		w.repeats[n]++
	}
	group := "index"
	if w.renamed {
		group = "search"
	}
	w.must(w.Client().Group(group).Reset(w.t.Context(), samsa.StartEarliest, "queue"))
}

func (w *world) send() {
	for range 1 + w.rng.IntN(4) {
		var j job
		var due time.Time
		switch w.rng.IntN(12) {
		case 0:
			j.Rejected = true
		case 1, 2:
			j.FailUntil = time.Now().Add(time.Duration(1+w.rng.IntN(8)) * time.Minute)
		case 3: // the handlers commit past it before it is due
			due = time.Now().Add(5 * time.Minute)
		}
		w.sendJob(j, due)
	}
}

func (w *world) sendJob(j job, due time.Time) {
	j.N = len(w.sent)
	rec, err := queue.Record(j)
	w.must(err)
	if !due.IsZero() {
		rec.Headers = append(rec.Headers, samsa.NotBefore(due))
	}
	at, err := w.sender.Producer().Send(w.t.Context(), rec)
	w.must(err)
	w.sent = append(w.sent, sentJob{j, at.Partition, !due.IsZero()})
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
					commit := window.ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata})
					highest[key] = max(highest[key], commit.ResumeOffset())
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

// restore returns a world that continues from the backup, which has all jobs by then.
func (w *world) restore() *world {
	time.Sleep(30 * time.Second)
	r := &world{t: w.t, rng: w.rng, renamed: w.renamed, sent: w.sent, repeats: w.repeats, deployed: make(map[string]*samsatest.Deployment)}
	r.Cluster = samsatest.SetupConfig(w.t, samsatest.Config{Brokers: 3, Logger: discard})
	_, err := backup.Restore(w.t.Context(), r.Client(), w.store, backup.RestoreConfig{})
	w.must(err)
	w.mu.Lock()
	r.finished = maps.Clone(w.finished)
	w.mu.Unlock()
	commits := make(map[progress]samsa.Offset)
	w.raiseCommits(r.Client(), commits)
	w.requireStartsAtMost("restore", w.partitionsIn(r.Client()), commits)
	return r
}

func (w *world) finish(restored *world) {
	both := func(do func(*world)) {
		do(w)
		do(restored)
	}
	for _, role := range roles {
		both(func(w *world) { w.start(role) })
	}
	for range 30 {
		time.Sleep(20 * time.Second)
		both((*world).checkNotEarly)
	}
	both((*world).checkFreed)
	w.awaitPostponedJobs()
	both((*world).checkNoneLost)
	both((*world).checkOrder)
	both((*world).checkOnce)
}

func (w *world) awaitPostponedJobs() {
	for _, j := range w.sent {
		time.Sleep(time.Until(j.FailUntil))
	}
	time.Sleep(6 * time.Minute) // also for the scheduled ones
}

// checkFreed allows the gap of a restore to remain. It has no records, so it wakes no trimmer.
func (w *world) checkFreed() {
	for _, p := range w.partitionsIn(w.Client()) {
		for rec, err := range w.Client().Topic("queue").Partition(p.ID).Range(w.t.Context(), p.Start, p.HighWatermark) {
			w.must(err)
			w.t.Fatalf("violates freed: partition %d has the offsets %d to %d", p.ID, rec.Offset, p.HighWatermark)
		}
	}
}

func (w *world) checkNoneLost() {
	dead := make(map[int]bool)
	for letter, err := range handle.Letters(w.t.Context(), w.Client(), uploader) {
		w.must(err)
		j, err := queue.Codec.Decode(letter.Record.Value)
		w.must(err)
		dead[j.N] = true
	}
	for _, j := range w.sent {
		for _, role := range roles {
			isDeadLetter := role == uploader && j.Rejected && dead[j.N]
			if w.rank(role, j.job) == 0 && !isDeadLetter {
				w.t.Fatalf("violates lost: %s has not got job %+v", role, j)
			}
		}
	}
}

func (w *world) checkOrder() {
	for _, role := range roles {
		previous := make(map[string]job) // by partition and key
		for _, j := range w.sent {
			if j.scheduled || j.Rejected {
				continue
			}
			key := fmt.Sprint(j.partition, j.key())
			if before, ok := previous[key]; ok && w.rank(role, j.job) < w.rank(role, before) {
				w.t.Fatalf("violates order: %s has finished job %+v before %+v", role, j, before)
			}
			previous[key] = j.job
		}
	}
}

func (w *world) checkOnce() {
	outputs := w.countOutputs()
	for _, j := range w.sent {
		if n := outputs[j.N]; n < 1 || n > 1+w.repeats[j.N] {
			w.t.Fatalf("violates once: job %+v has %d outputs", j, n)
		}
	}
}

// countOutputs returns the number of the indexer's committed outputs for each job.
func (w *world) countOutputs() map[int]int {
	counts := make(map[int]int)
	for rec, err := range w.Client().Topic("indexed").Partition(0).Range(w.t.Context(), 0, -1) {
		w.must(err)
		n, err := indexed.Codec.Decode(rec.Value)
		w.must(err)
		counts[n]++
	}
	return counts
}
