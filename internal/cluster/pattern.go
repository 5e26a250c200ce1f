package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// forbiddenRecheckInterval is how often a consumer checks whether it may read a forbidden topic now.
const forbiddenRecheckInterval = time.Minute

// ForConsumer returns the cluster for a consumer with the given configuration. It sets cfg.Baseline,
// and cfg.Matcher if cfg.Topics has a pattern. With StartLatest, it waits briefly for the baseline.
func (r *Router) ForConsumer(cfg *consume.Config) consume.Cluster {
	baseline := r.newBaseline(*cfg)
	cfg.Baseline = baseline
	member := &memberOrigin{baseline: baseline}
	if cfg.Start == consume.AtTime {
		member.startTime = cfg.Since
	}
	if !slices.ContainsFunc(cfg.Topics, topics.IsPattern) {
		return consumerRouter{r, member}
	}
	p := &patternRouter{
		Router: r, baseline: baseline, member: member, logger: r.Logger, named: make(map[string]bool),
		candidates: make(map[string]*candidate), probed: make(chan struct{}, 1),
	}
	if cfg.Group != "" {
		p.logger = p.logger.With("group", cfg.Group)
	}
	for _, entry := range cfg.Topics {
		if topics.IsPattern(entry) {
			p.patterns = append(p.patterns, entry)
		} else {
			p.named[entry] = true
		}
	}
	if cfg.Group != "" && r.IsKafka() {
		k := &kafkaPatternRouter{patternRouter: p, group: cfg.Group, startLatest: cfg.Start == consume.Latest}
		cfg.Matcher = k
		return k
	}
	cfg.Matcher = p
	return p
}

// A patternRouter is the Router of one consumer that subscribes to patterns. It resolves them in the
// client's metadata, so brokers need not know about patterns.
type patternRouter struct {
	*Router
	*baseline
	member   *memberOrigin
	logger   *slog.Logger
	patterns []string
	named    map[string]bool // the topics that the consumer lists by name
	probed   chan struct{}   // capacity 1; wakes WatchMatches when a permission has been recorded
	probes   sync.WaitGroup  // the requests of probeReadPermissions

	stateMu    sync.Mutex            // guards the fields below
	candidates map[string]*candidate // by name, as permissions are
	ordered    []*candidate          // the same, in the order of the metadata
	settled    bool                  // no candidate was undecided at settledAt
	settledAt  log.Offset            // the metadata offset of the latest update
}

// A candidate is an existing topic whose name a pattern matches.
type candidate struct {
	name    string
	status  candidateStatus
	probeAt time.Time // when to check the permission next, if the status is undecided or forbidden
	probes  int

	probedOffset log.Offset // the metadata offset at the latest check
}

type candidateStatus uint8

const (
	undecided candidateStatus = iota
	readable
	forbidden
	createdBySamsa
)

// matches reports whether the consumer would read a topic only because of a pattern.
func (p *patternRouter) matches(name string) bool {
	return !p.named[name] && !topics.IsInternal(name) && topics.MatchAny(p.patterns, name)
}

// MatchesSettled reports whether the latest update of WatchMatches reflects the current metadata.
func (p *patternRouter) MatchesSettled() bool {
	offset, _ := p.View.Changed()
	p.stateMu.Lock()
	defer p.stateMu.Unlock()
	return p.settled && p.settledAt == offset
}

// WatchMatches calls update with the sorted names of the topics to read, at first and after each
// change, until ctx is done.
func (p *patternRouter) WatchMatches(ctx context.Context, update func(names []string)) {
	defer p.probes.Wait()
	var current []string
	for first := true; ; first = false {
		offset, changed := p.View.Changed()
		p.probeReadPermissions(ctx, p.updateCandidates())
		if ctx.Err() != nil {
			return
		}
		names, settled, probeAt := p.subscription()
		if first {
			p.warnOfUnmatchedPatterns()
		}
		if first || !slices.Equal(names, current) {
			current = names
			update(names)
		}
		p.stateMu.Lock()
		p.settled, p.settledAt = settled, offset
		p.stateMu.Unlock()
		var probeDue <-chan time.Time
		if !probeAt.IsZero() {
			probeDue = time.After(time.Until(probeAt))
		}
		select {
		case <-changed:
		case <-p.probed:
		case <-probeDue:
		case <-ctx.Done():
		}
	}
}

// updateCandidates brings the candidates up to date with the metadata, and returns the permission
// checks that are due.
func (p *patternRouter) updateCandidates() (due []readProbe) {
	exists := func(name string) bool { _, ok := p.View.Topic(name); return ok || p.AwaitsRestore(name) }
	offset, _ := p.View.Changed()
	all, now := p.expectedTopics(), time.Now()
	p.stateMu.Lock()
	defer p.stateMu.Unlock()
	previous := p.ordered
	p.ordered = make([]*candidate, 0, len(previous)+1)
	defer p.dropVanishedCandidates()
	for i := range all {
		t := &all[i]
		name := t.Config.Name
		var c *candidate
		if len(previous) > 0 && previous[0].name == name { // the usual case needs no lookup
			c, previous = previous[0], previous[1:]
		} else if c = p.candidates[name]; c == nil {
			if len(t.Partitions) == 0 || !p.matches(name) {
				continue
			}
			c = &candidate{name: name}
			p.candidates[name] = c
		}
		p.ordered = append(p.ordered, c)
		_, role := topics.Classify(t.Config, exists)
		switch {
		case role != topics.Application && c.status != createdBySamsa:
			c.status = createdBySamsa
			switch {
			case role.OfScheduler(), role.OfProcess(), role == topics.StateOwner: // no application means to read these
			case role != topics.Receipts:
				p.logger.Info("pattern skips a topic of a handler group; list it by name to read it", "topic", name)
			default:
				p.logger.Info("pattern skips the receipts of an outbox; list the topic by name to read it", "topic", name)
			}
		case role == topics.Application && c.status == createdBySamsa:
			*c = candidate{name: name}
		}
		maybeGranted := c.status == forbidden && c.probedOffset != offset && p.visibility().everEnforced
		if maybeGranted || (c.status == undecided || c.status == forbidden) && !now.Before(c.probeAt) {
			c.probedOffset = offset
			c.probeAt = now.Add(2 * probeTimeout) // the result arrives earlier, and replaces it
			// Each attempt uses another partition, in case one of them is offline.
			due = append(due, readProbe{name, partition.ID{Topic: t.ID, Partition: partition.PartitionID(c.probes % max(1, len(t.Partitions)))}})
		}
	}
	return due
}

// dropVanishedCandidates removes the candidates that are not in p.ordered. The caller holds stateMu.
func (p *patternRouter) dropVanishedCandidates() {
	if len(p.candidates) == len(p.ordered) {
		return
	}
	clear(p.candidates)
	for _, c := range p.ordered {
		p.candidates[c.name] = c
	}
}

// subscription returns the sorted names of the topics to read, whether all candidates are decided,
// and when the next permission check is due, which is zero if none is.
func (p *patternRouter) subscription() (names []string, settled bool, probeAt time.Time) {
	p.stateMu.Lock()
	defer p.stateMu.Unlock()
	names = slices.Grow(names, len(p.ordered)+len(p.named))
	settled = true
	for _, c := range p.ordered {
		settled = settled && c.status != undecided
		if c.status == readable {
			names = append(names, c.name)
		} else if c.status != createdBySamsa && (probeAt.IsZero() || c.probeAt.Before(probeAt)) {
			probeAt = c.probeAt
		}
	}
	slices.Sort(names) // fast, because the metadata is sorted
	for name := range p.named {
		i, _ := slices.BinarySearch(names, name)
		names = slices.Insert(names, i, name)
	}
	if len(names) == 0 {
		names = nil
	}
	return names, settled, probeAt
}

func (p *patternRouter) warnOfUnmatchedPatterns() {
	p.stateMu.Lock()
	defer p.stateMu.Unlock()
	unmatched := slices.Clone(p.patterns)
	for name := range p.candidates {
		unmatched = slices.DeleteFunc(unmatched, func(pattern string) bool { return topics.Match(pattern, name) })
	}
	for _, pattern := range unmatched {
		p.logger.Warn("pattern matches no topic; its consumer waits until one is created", "pattern", pattern)
	}
}
