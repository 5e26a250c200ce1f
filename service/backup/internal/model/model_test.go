package model

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/indexfault"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
)

var (
	onlySteps = flag.String("steps", "", "the names of the steps to take, separated by commas, instead of all")
	story     = flag.Bool("story", false, "print each step, each point, and the log of the backup")
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

func TestModel(t *testing.T) {
	names := *onlySteps
	if !sample.HasSeedCount() && names == "" { // a plain run takes only a few of the steps
		names = "bank,compaction,send-back,once,rollback"
	}
	sample.Seeds(t, 1, 1, func(t *testing.T, seed uint64) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { live(t, seed, names) })
	})
}

// A step is one episode of a life. It leaves the cluster healthy.
type step struct {
	name string
	take func(*world)
}

var steps = []step{
	{"traffic", (*world).steadyTraffic},
	{"topics", (*world).changeTopics},
	{"broker", (*world).failBroker},
	{"unclean", (*world).electUnclean},
	{"offline", (*world).takePartitionOffline},
	{"restart", (*world).restartWriter},
	{"pause", (*world).pauseWriter},
	{"once", (*world).backUpOnce},
	{"late", (*world).createPointLate},
	{"tombstones", (*world).expireTombstonesUnseen},
	{"bank", (*world).transferDuringCut},
	{"transactions", (*world).transact},
	{"dead-letter", (*world).failJobDuringCut},
	{"send-back", (*world).sendBackDuringCut},
	{"deposed", (*world).deposeLeaderDuringCut},
	{"trim", (*world).trimRequeuedDuringCopy},
	{"compaction", (*world).compactDuringCopy},
	{"overtake", (*world).deleteDuringCopy},
	{"old-directory", (*world).returnToOldDirectories},
	{"loss", (*world).loseCluster},
	{"rivals", (*world).startRivals},
	{"rollback", (*world).adoptEarlierPoint},
}

// A world is one life. Unless a field says otherwise, only the goroutine that takes the steps uses it.
type world struct {
	t     *testing.T
	ctx   context.Context
	seed  uint64
	rng   *rand.Rand // safe for concurrent use
	noise *rand.Rand // for choices whose number depends on the order of goroutines
	began time.Time

	cfg       backup.Config
	oldLeader bool // leaders do not tell dialed clients which tombstones they have removed
	store     *observedStore
	faultRate atomic.Int32 // the percentage of store calls that fail
	hook      atomic.Pointer[hook]

	*service         // the one that takes the traffic
	history  history // of the topics that the steps write
	peaks    map[logID][]peak
	claims   []claim  // on points, beyond those that their own times make
	serial   int      // makes each value unique
	repaired sync.Map // the jobs that have been sent back

	indexFaults indexfault.Injector
	indexNoise  *rand.Rand // like noise, for the lookups and the faults of key indexes

	background sync.WaitGroup
	sites      []*site
}

func live(t *testing.T, seed uint64, names string) {
	ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
	w := &world{t: t, ctx: ctx, seed: seed, rng: newRand(seed, 1), noise: newRand(seed, 2), indexNoise: newRand(seed, 3), began: time.Now(), peaks: make(map[logID][]peak)}
	defer func() {
		cancel()
		w.hook.Store(nil)
		for _, s := range w.sites {
			s.close()
		}
		w.background.Wait()
	}()
	w.cfg = backup.Config{Interval: pick(w.rng, 500*time.Millisecond, time.Second), Keep: pick(w.rng, 12*time.Second, 20*time.Second), Logger: w.logger()}
	w.oldLeader, w.store = seed%4 == 0, newObservedStore(w)
	w.found(pick(w.rng, 1, 3, 3))
	w.faultRate.Store(pick[int32](w.rng, 0, 1, 4))
	for _, s := range w.chooseSteps(names) {
		w.logf("step %s", s.name)
		s.take(w)
		w.traffic(2 * w.cfg.Interval)
		if t.Failed() {
			return
		}
	}
	w.logf("ending")
	w.settle()
	w.crash()
	w.audit()
	if w.tableIsState() {
		t.Log(&w.indexFaults)
	}
}

func (w *world) chooseSteps(names string) (chosen []step) {
	if names == "" {
		chosen = append(chosen, steps...)
		for range 4 {
			chosen = append(chosen, pick(w.rng, steps...))
		}
		w.rng.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		return chosen
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(steps, func(s step) bool { return s.name == name })
		if i < 0 {
			w.t.Fatalf("there is no step %q", name)
		}
		chosen = append(chosen, steps[i])
	}
	return chosen
}

// report records a violation. Any goroutine may call it.
func (w *world) report(rule, format string, args ...any) {
	w.t.Errorf("seed %d violates %s: at %v: %s", w.seed, rule, w.clock(time.Now()), fmt.Sprintf(format, args...))
}

// check ends the life if err shows that a rule is violated.
func (w *world) check(rule string, err error) {
	if err != nil {
		w.report(rule, "%v", err)
		w.t.FailNow()
	}
}

// must ends the life if the cluster has failed a request of the test itself.
func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("seed %d: at %v: %v", w.seed, w.clock(time.Now()), err)
	}
}

// await polls until done returns true, and reports whether that has happened in time.
func await(limit time.Duration, done func() bool) bool {
	for deadline := time.Now().Add(limit); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

func (w *world) clock(t time.Time) time.Duration { return t.Sub(w.began).Round(time.Millisecond) }

func (w *world) logf(format string, args ...any) {
	if *story {
		fmt.Printf("%10v %s\n", w.clock(time.Now()), fmt.Sprintf(format, args...))
	}
}

func (w *world) logger() *slog.Logger {
	if *story {
		return slog.New(slog.NewTextHandler(os.Stdout, nil))
	}
	return slog.New(slog.DiscardHandler)
}

type lockedSource struct {
	mu  sync.Mutex
	pcg *rand.PCG
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pcg.Uint64()
}

func newRand(seed, stream uint64) *rand.Rand {
	return rand.New(&lockedSource{pcg: rand.NewPCG(seed, stream)})
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// upTo returns a random duration that is positive, so that two events rarely have the same time.
func upTo(rng *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(1 + rng.Int64N(int64(d)))
}
