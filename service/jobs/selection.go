package jobs

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const (
	defaultLimit = 100
	maxLimit     = 1000
	maxPageBytes = 32 << 20 // given ample memory; a page with a single job may be larger
)

var states = []State{Running, Retrying, Waiting, Scheduled, Dead}

func (s State) rank() int { return slices.Index(states, s) }

// A sortKey is the position of a job in a listing. Encoded, it is the cursor for the jobs after it.
type sortKey struct {
	Rank      int               `json:"r"`
	Due       int64             `json:"d,omitempty"` // of a scheduled job, in Unix milliseconds
	Topic     string            `json:"t,omitempty"`
	Partition samsa.PartitionID `json:"p,omitempty"`
	Offset    samsa.Offset      `json:"o,omitempty"` // negated for a dead letter; the sequence number in a scheduler
}

func (a *sortKey) compare(b *sortKey) int {
	return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Due, b.Due), cmp.Compare(a.Topic, b.Topic),
		cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// A selection keeps the first jobs after a cursor, in whatever order it gets them. It does no I/O.
type selection struct {
	Query
	record *ref   // if set, the original position of the jobs' records
	ref    string // if set, the job's Ref

	after sortKey

	mu      sync.Mutex // guards the fields below while several sources are listed
	horizon sortKey    // of the first job that did not fit
	jobs    []*selected

	bytes, maxBytes int
}

type selected struct {
	key      sortKey
	storedAs backlog.ID // if the job is from a wait log
	Job
}

func newSelection(q Query) (*selection, error) {
	s := &selection{Query: q, after: sortKey{Rank: -1}, horizon: sortKey{Rank: len(states)}}
	s.maxBytes = limits.Scale(maxPageBytes, sysmem.Available(), 1)
	s.Limit = min(cmp.Or(q.Limit, defaultLimit), maxLimit)
	switch cursor, err := base64.RawURLEncoding.DecodeString(q.After); {
	case q.State != "" && q.State.rank() < 0:
		return nil, fmt.Errorf("%w: state %.32q; use one of %v", ErrInvalid, q.State, states)
	case q.Limit < 0:
		return nil, fmt.Errorf("%w: the limit is %d; give 1 or more, or 0 for %d", ErrInvalid, q.Limit, defaultLimit)
	case q.After != "" && (err != nil || json.Unmarshal(cursor, &s.after) != nil):
		return nil, fmt.Errorf("%w: %.32q is not the Next of a page", ErrInvalid, q.After)
	}
	return s, nil
}

// overlaps reports whether a job with a key from first to last could enter the selection. Both keys must
// have the same rank.
func (s *selection) overlaps(first, last *sortKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.State == "" || s.State == states[first.Rank]) && first.compare(&s.horizon) < 0 && last.compare(&s.after) > 0
}

func (s *selection) admits(key sortKey) bool { return s.overlaps(&key, &key) }

// precedesHorizon reports whether a job with the given key would still fit.
func (s *selection) precedesHorizon(key sortKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return key.compare(&s.horizon) < 0
}

// admitsState reports whether any job in a state could enter the selection.
func (s *selection) admitsState(state State) bool {
	return s.overlaps(&sortKey{Rank: state.rank(), Due: math.MinInt64}, &sortKey{Rank: state.rank(), Due: math.MaxInt64})
}

func (s *selection) matches(topic, id string) bool {
	return (s.Topic == "" || s.Topic == topic) && (s.ID == "" || s.ID == id)
}

func (s *selection) matchesRecord(rec *samsa.Record) bool {
	return s.matches(rec.Topic, scheduler.IDOf(rec.Headers)) && (s.record == nil || s.record.partition == rec.Partition && s.record.offset == rec.Offset)
}

func (s *selection) find(key sortKey) (i int, ok bool) {
	return slices.BinarySearchFunc(s.jobs, key, func(j *selected, key sortKey) int { return j.key.compare(&key) })
}

// update calls change if the selection has a job with the given key.
func (s *selection) update(key sortKey, change func(*selected)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, ok := s.find(key); ok {
		change(s.jobs[i])
	}
}

// add copies a job, unless it does not belong to the selection or is already in it.
func (s *selection) add(key sortKey, job Job) {
	if !s.admits(key) || !s.matchesRecord(&job.Record) || s.ref != "" && s.ref != job.Ref {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i, found := s.find(key)
	if found || key.compare(&s.horizon) >= 0 { // another source may have moved the horizon
		return
	}
	window.CopyRecordData(&job.Record)
	s.jobs, s.bytes = slices.Insert(s.jobs, i, &selected{key: key, Job: job}), s.bytes+recordBytes(&job.Record)
	for n := len(s.jobs); n > s.Limit || n > 1 && s.bytes > s.maxBytes; n-- {
		last := s.jobs[n-1]
		s.jobs, s.bytes, s.horizon = slices.Delete(s.jobs, n-1, n), s.bytes-recordBytes(&last.Record), last.key
	}
}

func (s *selection) page() (p Page) {
	for _, j := range s.jobs {
		p.Jobs = append(p.Jobs, j.Job)
	}
	if s.horizon.Rank < len(states) {
		cursor, _ := json.Marshal(s.jobs[len(s.jobs)-1].key) // strings and integers cannot fail
		p.Next = base64.RawURLEncoding.EncodeToString(cursor)
	}
	return p
}

func recordBytes(rec *samsa.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}
