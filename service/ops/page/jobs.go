package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/jobs"
)

const (
	maxJobsPerPage    = 50
	maxCachedJobLists = 32
	maxJobIDBytes     = 4 << 10 // in a search
	maxJobHeaders     = 20
	// maxJobListWait is how long a request waits for a list. The list then appears with a refresh.
	maxJobListWait = time.Second
)

// jobsPageData is the data of the "jobs" template.
type jobsPageData struct {
	jobQuery
	jobList
	Counts  []jobCount
	Members map[string]samsa.MemberInfo // by ID
	Paused  bool                        // the group
	Pending bool                        // the list is not ready
	Error   string                      // why there is no list
	ReadAt  string                      // set if the list is older than a few refreshes
}

type jobQuery struct {
	Group string
	jobs.Query
}

// A jobList is one page of jobs, prepared for display.
type jobList struct {
	Rows       []jobRow
	Next       string // token of the cursor; empty on the last page
	Incomplete []string
}

// A jobRow is a job whose record has been replaced by short texts, so that the cache retains no batches.
type jobRow struct {
	jobs.Job
	RowKey, Token string

	valueView
	KeyText, ValuePreview string
	HeaderLines           []string
	ErrorPreview          string // set if the error is long
}

func (p *server) jobsView(ctx context.Context, s *snapshot, r request) (view, error) {
	q, err := p.parseJobQuery(ctx, r.query)
	if err != nil {
		return view{}, err
	}
	d := jobsPageData{jobQuery: q, Members: make(map[string]samsa.MemberInfo)}
	if g, ok := s.group(q.Group); ok {
		d.Paused = g.Paused
		for _, m := range g.Members {
			d.Members[m.ID] = m
		}
	}
	ctx, cancel := context.WithTimeout(ctx, maxJobListWait)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { d.Counts = p.countJobs(ctx, q.Group, r.isRefresh) })
	list := p.jobLists.get(ctx, q, r.isRefresh)
	wg.Wait()
	switch d.jobList = list.value; {
	case errors.Is(list.err, errPending):
		d.Pending = true
	case list.err != nil:
		d.Error, err = list.err.Error(), list.err
	case time.Since(list.finishedAt) > 2*refreshInterval:
		d.ReadAt = formatClock(list.finishedAt)
	}
	return view{TemplateName: "jobs", Title: "Jobs of " + q.Group, Group: q.Group, AutoRefresh: true, Data: d}, err
}

func (p *server) parseJobQuery(ctx context.Context, params query) (jobQuery, error) {
	q := jobQuery{params.Get("jobs"), jobs.Query{State: jobs.State(params.Get("state")), ID: params.Get("id"), Limit: maxJobsPerPage}}
	switch {
	case q.ID != "" && !p.ShowRecords:
		return q, errHidden
	case len(q.ID) > maxJobIDBytes:
		return q, inputError("This text is too long for the ID of a job.")
	case !slices.Contains([]jobs.State{"", jobs.Running, jobs.Retrying, jobs.Waiting, jobs.Scheduled, jobs.Dead}, q.State):
		return q, inputError(fmt.Sprintf("%.40q is not a state of a job.", q.State))
	}
	sealer, err := p.tokenSealer(ctx, q.Group)
	if after := params.Get("after"); err == nil && after != "" {
		q.After, err = sealer.open(cursorToken, after)
	}
	return q, err
}

func (p *server) queryJobList(ctx context.Context, q jobQuery) (l jobList, err error) {
	sealer, err := p.tokenSealer(ctx, q.Group)
	if err != nil {
		return l, err
	}
	found, err := jobs.List(ctx, p.Client, q.Group, q.Query)
	if trimmed := strings.TrimSpace(q.ID); err == nil && len(found.Jobs) == 0 && trimmed != q.ID { // an ID may have spaces
		q.ID = trimmed
		found, err = jobs.List(ctx, p.Client, q.Group, q.Query)
	}
	if err != nil {
		return l, p.hideJobError(err)
	}
	if !p.ShowRecords {
		hideJobContents(&found)
	}
	for _, job := range found.Jobs {
		l.Rows = append(l.Rows, newJobRow(job, sealer))
	}
	if l.Incomplete = found.Incomplete; found.Next != "" {
		l.Next = sealer.seal(cursorToken, found.Next)
	}
	return l, nil
}

func newJobRow(job jobs.Job, sealer tokenSealer) jobRow {
	rec := newRecordRow(job.Record)
	row := jobRow{
		Job: job, RowKey: sealer.fingerprint(job.Ref), Token: sealJob(sealer, job),
		KeyText: abbreviate(rec.Key), ValuePreview: abbreviate(rec.Value), valueView: rec.valueView,
	}
	row.Ref, row.ID, row.Record = "", abbreviate([]byte(job.ID)), withoutContents(job.Record)
	if !row.InTopic() {
		row.Name = abbreviate([]byte(job.Name))
	}
	for i, h := range rec.Headers {
		if i == maxJobHeaders {
			row.HeaderLines = append(row.HeaderLines, "and "+plural(len(rec.Headers)-i, "more header"))
			break
		}
		row.HeaderLines = append(row.HeaderLines, abbreviate([]byte(h.Key))+": "+abbreviate(h.Value))
	}
	if len(job.Error) > errorPreviewBytes {
		row.ErrorPreview = escapeLine(truncateUTF8([]byte(job.Error), errorPreviewBytes))
	}
	row.Error = escapeMultiline(job.Error)
	return row
}

// Badge returns the job's state.
func (j jobRow) Badge() badge { return badge{string(j.State), jobStateTones[j.State]} }

// InTopic reports whether the job has entered its topic. Until then, it is the same job for all groups.
func (j jobRow) InTopic() bool { return j.Record.Offset >= 0 }

// Time returns when the job has started or died, or when it is due. It may be zero.
func (j jobRow) Time() time.Time { return cmp.Or(j.Started, j.Died, j.Due) }

// RelativeTime describes Time in relation to the present.
func (j jobRow) RelativeTime() string {
	const century = 100 * 365 * 24 * time.Hour
	since := time.Since(j.Time())
	switch ago := cmp.Or(formatAge(since), "0s") + " ago"; {
	case !j.Started.IsZero():
		return "started " + ago
	case !j.Died.IsZero():
		return "given up " + ago
	case since > -time.Second:
		return "due " + ago
	case since < -century: // a Duration ends at 292 years
		return "due in " + plural(j.Time().Year()-time.Now().Year(), "year")
	}
	return "due in " + formatAge(-since)
}
