package servicelife

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/samsatest"
)

var (
	firstSeed = flag.Uint64("first", 0, "the first seed")
	seedCount = flag.Uint64("seeds", 0, "the number of full lives; 0 runs a short life of each profile")
	showStory = flag.Bool("story", false, "print the story of lives that pass too")
)

const day = 24 * time.Hour

// A profile is a kind of deployment. Heartbeats and polls make virtual time expensive: a day takes
// about 2 s of CPU time for one broker, 6 s for each consumer, and 70 s for three brokers. So the
// profiles with default timeouts spend most of their weeks switched off, and the one that stays up
// has slow heartbeats and stops its workers during long idle periods.
type profile struct {
	name     string
	brokers  int
	config   samsa.Config
	restarts bool
	steps    int           // operations in a full life
	span     time.Duration // minimum length of a full life
	shift    time.Duration // longest wait with running workers
	idle     time.Duration // longest wait without them
}

// A seed has the profile at its remainder.
var profiles = []profile{
	{name: "one broker", brokers: 1, restarts: true, steps: 200, span: 28 * day, shift: 8 * time.Minute, idle: 90 * time.Minute},
	{name: "three brokers", brokers: 3, restarts: true, steps: 80, span: 28 * day, shift: 3 * time.Minute, idle: 3 * time.Minute},
	{name: "always up", brokers: 1, steps: 150, span: 14 * day, shift: 8 * time.Minute, idle: 2 * day,
		config: samsa.Config{SessionTimeout: time.Hour, ElectionTimeout: 30 * time.Minute}},
}

// A life is one run of a seed. Only the test's goroutine uses it; others share the model.
type life struct {
	*model
	profile
	t         *testing.T
	ctx       context.Context // of the current operation
	rng       *rand.Rand      // of the current operation
	cluster   *samsatest.Cluster
	home      samsa.BrokerID // the broker that the service embeds
	client    *samsa.Client
	producer  *samsa.Producer
	workers   *workers  // nil while they are stopped
	crashedAt time.Time // zero unless a broker is down after a crash
	jobs      int       // temporary topics so far
}

// Lives run one after another, because they measure the heap and goroutines of the process.
func TestLife(t *testing.T) {
	count, divisor := *seedCount, 1
	if count == 0 {
		count, divisor = uint64(len(profiles)), 8
		if sample.Race {
			divisor = 20
		}
	}
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := profiles[seed%uint64(len(profiles))]
			p.steps, p.span = p.steps/divisor, p.span/time.Duration(divisor)
			p.idle = min(p.idle, p.span/2)
			synctest.Test(t, func(t *testing.T) { live(t, p, seed) })
		})
	}
}

func live(t *testing.T, p profile, seed uint64) {
	l := &life{model: newModel(), profile: p, t: t}
	defer l.close()
	defer l.report(seed)
	step := uint64(0)
	run := func(do func(*life)) {
		// Each operation has its own generator, so that scheduling cannot change later choices.
		step++
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		l.ctx, l.rng = ctx, rand.New(rand.NewPCG(seed, step))
		do(l)
		l.check()
	}
	run((*life).deploy)
	for range p.steps {
		run(func(l *life) { l.chooseOperation().run(l) })
	}
	run((*life).retire)
}

// report prints the story of a life that has failed, and a summary of any other.
func (l *life) report(seed uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.t.Failed() || *showStory {
		l.t.Log("story:\n" + strings.Join(l.story, "\n"))
	}
	if !l.t.Failed() {
		l.t.Logf("%s: %.0f days, %d records", l.name, time.Since(l.began).Hours()/24, len(l.records))
		return
	}
	race := ""
	if sample.Race {
		race = " -race"
	}
	l.t.Logf("seed %d (%s) violates %s\nreplay: go test%s ./internal/servicelife -run 'Life/^%[1]d$' -first=%[1]d -seeds=%[5]d",
		seed, l.name, l.violation, race, min(*seedCount, 1))
}

// require ends the life with a violation of the named rule unless ok is true.
func (l *life) require(ok bool, rule, format string, args ...any) {
	if !ok {
		l.update(func() { l.violate(rule, format, args...) })
		l.t.FailNow()
	}
}

// must ends the life if a call on a healthy cluster has failed.
func (l *life) must(err error) { l.require(err == nil, "availability", "%v", err) }

// sleep lets time pass, and renews the timeout that turns a call that hangs into a violation.
func (l *life) sleep(d time.Duration) {
	time.Sleep(d)
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Hour)
	l.t.Cleanup(cancel)
	l.ctx = ctx
}

// eventually polls try until it succeeds, for at most progressLimit.
func (l *life) eventually(try func() error) {
	deadline := time.Now().Add(progressLimit)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			l.must(err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

// say adds a line to the story.
func (l *life) say(format string, args ...any) { l.update(func() { l.note(format, args...) }) }

func (l *life) oneIn(n int) bool { return l.rng.IntN(n) == 0 }

// upTo returns a positive random duration in whole milliseconds.
func (l *life) upTo(d time.Duration) time.Duration {
	return time.Duration(1+l.rng.Int64N(d.Milliseconds())) * time.Millisecond
}

func pick[T any](l *life, from ...T) T { return from[l.rng.IntN(len(from))] }
