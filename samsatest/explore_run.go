package samsatest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition/topics"
)

// The report has this many events on either side of the first fault.
const reportedEvents = 25

// An exploredRun counts the points of one run of a scenario, says where its faults are due, and keeps its events.
// explore_faults.go injects the faults.
type exploredRun struct {
	cluster *Cluster
	faults  trial
	lag     time.Duration
	began   time.Time
	names   vocabulary

	conclusion string       // of its report
	isRetry    bool         // it follows an inconclusive attempt
	failed     bool         // set by its last cleanup
	superseded *atomic.Bool // a run of the exploration has failed

	ended      context.Context // no fault starts after the scenario has returned
	markEnded  context.CancelFunc
	background sync.WaitGroup
	observed   observations // set by end

	mu                      sync.Mutex    // guards the fields below
	counts                  map[point]int // by points with occurrence 0
	sightings               []sighting
	consumed                []stream
	inputs                  int       // the scenario's calls that give the services work
	advances                []advance // since the last input
	arrivals                []arrival // likewise
	outageFrom, outageUntil time.Time
	reached                 map[injection]bool
	claimed                 map[injection]bool     // the faults that are being prepared before a fetch
	arrivalTimes            map[delivery]time.Time // when a Kafka client may get each record
	overlapAt               time.Time              // when both Kafka clients of a rebalance get their record
	unavailable             unavailability
	lagsLeft                int
	stalled                 map[delivery]*stalledCall
	visitor                 *instance           // the second instance of a handover
	firstHandlers           map[point]*instance // by group and key
	delivered               map[delivery]bool   // the records of all calls
	faulted                 map[delivery]bool   // the records of the calls that had a fault
	repeated                bool                // one of those was delivered again
	inconclusive            error               // the reason, or nil
	events                  []string
	lastEvent               event
	firstFault              int // the index of its event
}

// The observations of a run without faults omit the calls that follow its scenario.
type observations struct {
	sightings []sighting
	consumed  []stream
	outages   []injection
}

// A delivery identifies a record of a group within one run.
type delivery struct {
	group string
	testhook.Partition
	offset int64
}

func newExploredRun(faults trial, lag time.Duration) *exploredRun {
	r := &exploredRun{
		faults: faults, lag: lag, began: time.Now(), lagsLeft: maxLags, firstFault: -1,
		counts: make(map[point]int), reached: make(map[injection]bool), stalled: make(map[delivery]*stalledCall), faulted: make(map[delivery]bool),
		firstHandlers: make(map[point]*instance), delivered: make(map[delivery]bool),
		claimed: make(map[injection]bool), arrivalTimes: make(map[delivery]time.Time),
	}
	r.ended, r.markEnded = context.WithCancel(context.Background())
	return r
}

// end disarms the faults, and waits until those in progress have been undone.
func (r *exploredRun) end() {
	r.mu.Lock()
	r.markEnded()
	outages := withLongOutages(planOutages(r.arrivals, r.advances, r.inputs), r.arrivals)
	r.observed = observations{slices.Clone(r.sightings), slices.Clone(r.consumed), outages}
	r.mu.Unlock()
	r.background.Wait()
}

// goUnlessEnded calls fn in the background, and reports whether it does.
func (r *exploredRun) goUnlessEnded(fn func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended.Err() != nil {
		return false
	}
	r.background.Go(fn)
	return true
}

// inBackground is like [exploredRun.goUnlessEnded], for a fault that WaitIdle must wait for.
func (r *exploredRun) inBackground(in *instance, fn func()) bool {
	pending := &in.deployment.pendingFaults
	pending.Add(1)
	started := r.goUnlessEnded(func() {
		defer pending.Add(-1)
		fn()
	})
	if !started {
		pending.Add(-1)
	}
	return started
}

// mayLeakGoroutines reports whether the services use clients that a real process need not close before it exits.
func (r *exploredRun) mayLeakGoroutines() bool { return r.cluster.hasUnobservedWork() }

// noteArrival records that a group has got a record of a topic. The caller must hold mu.
func (r *exploredRun) noteArrival(group, topic string) {
	// Only the delay of an input changes the order in a process. A cron job that lags might never catch up.
	_, role := topics.ParseName(topic)
	if role.OfProcess() {
		return
	}
	s := r.names.stream(stream{callPoint, group, topic})
	r.arrivals = append(r.arrivals, arrival{s, time.Since(r.began), role == topics.Cron})
	if role != topics.Cron && !slices.Contains(r.consumed, s) {
		r.consumed = append(r.consumed, s)
	}
}

// keyOf returns the name of a record within its stream.
func keyOf(rec testhook.Record) string {
	if len(rec.Key) > 0 {
		return string(rec.Key)
	}
	return string(rec.Value)
}

// due returns the faults for the next points of a stream, which have the given keys. If count is false, those points have
// not happened yet, and will be passed again. The caller must hold mu.
func (r *exploredRun) due(s stream, keys []string, count bool) (faults []injection) {
	s = r.names.stream(s)
	added := make(map[point]int)
	next := func(key string) point {
		counter := point{stream: s, key: key}
		added[counter]++
		return point{s, key, r.counts[counter] + added[counter]}
	}
	for _, key := range keys {
		seen := sighting{byPosition: next(""), at: time.Since(r.began)}
		if seen.byKey = seen.byPosition; key != "" {
			seen.byKey = next(key)
		}
		if count {
			r.sightings = append(r.sightings, seen)
		}
		for _, i := range r.faults {
			if (i.point == seen.byKey || i.point == seen.byPosition) && !r.reached[i] && r.ended.Err() == nil {
				faults = append(faults, i)
			}
		}
	}
	for counter, n := range added {
		if count {
			r.counts[counter] += n
		}
	}
	return faults
}

// reach records that a fault takes effect now. It returns false if that has happened before.
func (r *exploredRun) reach(in *instance, i injection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reached[i] || r.ended.Err() != nil {
		return false
	}
	if r.reached[i] = true; r.firstFault < 0 {
		r.firstFault = len(r.events)
	}
	r.noteLocked(in.name + ": FAULT: " + i.String())
	var delays time.Duration
	for _, i := range r.faults {
		switch i.action {
		case lag:
			delays += maxLags * r.lag
		case slowRequest, slowResponse:
			delays += r.lag
		case stalledRequest:
			delays += requestStall
		case hang:
			delays += maxHang
		default:
			delays += i.length
		}
	}
	r.cluster.allowForRecovery(delays)
	r.cluster.activity.fault.touch()
	return true
}

// noteInput precedes each call with which the scenario gives the services work. r may be nil.
func (r *exploredRun) noteInput() {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.inputs, r.advances, r.arrivals = r.inputs+1, nil, nil
		for i := len(r.sightings) - 1; i >= 0 && !r.sightings[i].precedesInput && time.Since(r.began)-r.sightings[i].at < restartDelay; i-- {
			r.sightings[i].precedesInput = true
		}
	}
}

// advance lets d pass. If an outage begins meanwhile, the work that it has delayed gets as much more time. Beside cron
// jobs, whose runs the scenario may count, it ends when it would have without the outage. r may be nil.
func (r *exploredRun) advance(d time.Duration) {
	if r == nil {
		time.Sleep(d)
		return
	}
	began, fixed := time.Now(), slices.IndexFunc(r.faults, func(i injection) bool { return i.end > 0 })
	if fixed >= 0 && !slices.Contains(r.unreached(), r.faults[fixed]) {
		d = min(d, r.faults[fixed].end-time.Since(r.began))
	}
	time.Sleep(d)
	r.mu.Lock()
	r.advances = append(r.advances, advance{d, time.Since(r.began)})
	from, until := r.outageFrom, r.outageUntil
	r.mu.Unlock()
	if from.After(began) && fixed < 0 {
		time.Sleep(until.Sub(from))
	}
}

// outageLeft returns the rest of the present outage, during which a wait need not poll. r may be nil.
func (r *exploredRun) outageLeft() time.Duration {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(time.Until(r.outageUntil), 0)
}

// unreached returns the faults that never took effect.
func (r *exploredRun) unreached() (missed trial) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range r.faults {
		if !r.reached[i] {
			missed = append(missed, i)
		}
	}
	return missed
}

func (r *exploredRun) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLocked(text)
}

func (r *exploredRun) noteLocked(text string) {
	if r.ended.Err() != nil {
		return
	}
	now := time.Since(r.began).Round(time.Millisecond)
	if text != r.lastEvent.text {
		r.lastEvent = event{text: text, first: now}
		r.events = append(r.events, "")
	}
	r.lastEvent.count++
	r.lastEvent.last = now
	r.events[len(r.events)-1] = r.lastEvent.String()
}

// An event is a line of the report, which stands for its immediate repetitions too.
type event struct {
	text        string
	count       int
	first, last time.Duration
}

func (e event) String() string {
	line := fmt.Sprintf("%12v  %.400s", e.first, e.text)
	if e.count > 1 {
		line += fmt.Sprintf(" (%d times, until %v)", e.count, e.last)
	}
	return line
}

// report describes a run that has failed. conclusion is its cause if it has no faults, and otherwise the command that replays it.
func (r *exploredRun) report(conclusion string) string {
	missed := r.unreached()
	r.mu.Lock()
	defer r.mu.Unlock()
	reached := slices.DeleteFunc(slices.Clone(r.faults), func(i injection) bool { return slices.Contains(missed, i) })
	headline, footer := fmt.Sprintf("the scenario fails if %v", reached), "\n"+conclusion
	switch {
	case len(r.faults) == 0:
		headline, footer = conclusion, ""
	case len(reached) == 0:
		headline = "the scenario fails without any fault in some runs; this one never reached the point at which " + missed.String()
	case r.repeated:
		headline += "; the call was repeated"
	}
	center := r.firstFault
	if center < 0 {
		center = len(r.events)
	}
	from, to := max(center-reportedEvents, 0), min(center+reportedEvents, len(r.events))
	lines := slices.Clone(r.events[from:to])
	if from > 0 {
		lines = slices.Insert(lines, 0, fmt.Sprintf("%12s  (%d earlier events)", "", from))
	}
	if to < len(r.events) {
		lines = append(lines, fmt.Sprintf("%12s  (%d later events)", "", len(r.events)-to))
	}
	return "samsatest: " + headline + "\n" + strings.Join(lines, "\n") + r.describePauses() + footer
}
