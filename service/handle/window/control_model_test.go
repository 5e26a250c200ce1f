package window

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/control"
)

func TestCancelAndRunNowKeepOrderAndLast(t *testing.T) {
	sample.Heavy(t)
	runQueueModel(t, true)
}

type modelRequest struct {
	offset samsa.Offset
	cancel bool
	search *backlog.Search
}

func (r *modelRecord) isCanceledForGood() bool {
	return r.canceledBy != nil && r.canceledBy.committedVersion >= r.canceledAt
}

// predecessor returns the record that r has to wait for, if any.
func (r *modelRecord) predecessor() *modelRecord {
	p := r.previous
	for p != nil && p.canceledBy != nil {
		p = p.previous
	}
	return p
}

// control begins a request, or continues it after its search.
func (m *queueModel) control() {
	o := m.owner
	if len(m.source) == 0 {
		return
	}
	req := o.request
	if o.request = nil; req == nil {
		req = &modelRequest{offset: samsa.Offset(m.rand.IntN(len(m.source))), cancel: m.oneIn(2)}
	}
	var outcome control.Outcome
	if req.cancel {
		outcome, _ = o.w.Cancel(m.now, req.offset, req.search)
	} else {
		outcome = o.w.RunNow(m.now, req.offset, req.search)
	}
	if outcome == control.NeedsSearch {
		var from samsa.Offset
		if req.search, from = backlog.NewSearch(o.index, req.offset); req.search != nil {
			for _, e := range m.log {
				if e.Offset >= from {
					req.search.Apply(e.Offset, e.Key, e.Value, e.Headers)
				}
			}
			o.request = req
			return
		}
		outcome = control.Finished
	}
	m.checkOutcome(req, outcome)
}

func (m *queueModel) checkOutcome(req *modelRequest, outcome control.Outcome) {
	o, r := m.owner, m.source[req.offset]
	running := slices.ContainsFunc(o.running, func(it *Item) bool { return it.offset == req.offset })
	finished := r.successes > 0 || r.canceledBy != nil
	switch outcome {
	case control.Finished:
		require.True(m, finished || o.index == nil, "offset %d was not found", req.offset)
	case control.InTime, control.Started:
		require.Equal(m, running, outcome == control.Started)
		require.True(m, running || !finished || m.crashes || m.oldOwners, "offset %d had finished", req.offset)
		if req.cancel {
			r.canceledBy, r.canceledAt = o, o.w.Version()
		} else if !running {
			r.expedited, r.retryAt = true, time.Time{}
		}
	default:
	}
}

// checkSurvey compares the jobs that an outside reader finds after a handover with the unfinished records.
func (m *queueModel) checkSurvey() {
	c := ParseCommit(m.commit)
	survey := backlog.Survey{Takeover: backlog.Takeover{Checkpoint: c.Checkpoint, TopicID: modelTopicID, SourceStart: m.sourceStart, Unfinished: c.Unfinished}}
	for _, e := range m.log {
		survey.Apply(e.Offset, e.Key, e.Value, e.Headers)
	}
	listed, attempted := make(map[samsa.Offset]bool), 0
	for _, rec := range m.log {
		if e, _ := backlog.ParseEntry(rec.Offset, rec.Key, rec.Value, rec.Headers); e.Kind == backlog.Stored {
			phase := survey.Classify(&e, m.now.UnixMilli())
			if listed[e.Source] = listed[e.Source] || phase != backlog.NoJob; phase == backlog.Attempted {
				attempted++
			}
		}
	}
	for i, r := range m.source {
		found := listed[samsa.Offset(i)] || c.Unfinished(samsa.Offset(i))
		if unfinished := r.successes == 0 && r.canceledBy == nil; found != unfinished && (unfinished || !m.oldOwners) {
			m.Fatalf("offset %d: listed is %v, and unfinished is %v", i, found, unfinished)
		}
	}
	if m.owner.budget.MaxScheduled > len(m.source) { // otherwise the owner may not know all attempts
		require.Equal(m, attempted, c.Checkpoint.Retrying)
	}
}
