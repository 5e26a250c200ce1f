package jobtable

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa/log"
)

// ClaimHeader is the header in which a job has its [Claim]. As a part of the payload, it survives an owner of
// release 0.9.0.
const ClaimHeader = "samsa-job-claim"

// A Claim keeps a job's ID in use until a group has ended the job.
type Claim struct {
	Token uint64 // distinguishes the job from others with its ID
	Group string
}

// Header returns the stored form of c.
func (c Claim) Header() log.Header {
	return log.Header{Key: ClaimHeader, Value: []byte(strconv.FormatUint(c.Token, 16) + " " + c.Group)}
}

// ClaimOf returns the claim in the headers of a job, if it has a valid one.
func ClaimOf(headers []log.Header) (c Claim, ok bool) {
	i := slices.IndexFunc(headers, func(h log.Header) bool { return h.Key == ClaimHeader })
	if i < 0 {
		return c, false
	}
	text, group, _ := strings.Cut(string(headers[i].Value), " ")
	token, err := strconv.ParseUint(text, 16, 64)
	return Claim{token, group}, err == nil && group != "" && len(group) <= maxNameBytes
}

// A Status is the stage of a job with a claim.
type Status uint8

// The statuses of a job.
const (
	StatusUnknown Status = iota // there is no job, or nobody can tell how it has ended
	StatusScheduled
	StatusQueued
	StatusDone
	StatusDead
	StatusCanceled
)

// IsFinal reports whether the status can change only through a new job with the ID.
func (s Status) IsFinal() bool { return s != StatusScheduled && s != StatusQueued }

// A KeyStatus is the status of the job with an ID.
type KeyStatus struct {
	Key    Key
	Status Status
	Token  uint64 // of the job's claim; 0 if it has none, or the owner has not said
}

// An End ends the job whose claim has the token. With StatusUnknown, the ID is forgotten at once.
type End KeyStatus

// token returns the token of the job's claim in any state, or 0.
func (e Entry) token() uint64 {
	pending, _ := ClaimOf(e.Payload.Headers)
	return cmp.Or(pending.Token, e.Claim.Token, e.CanceledToken)
}

// CheckAt returns from when the end of a queued job may have gone unreported for too long. Checks at
// intervals of half a window then free the ID within one.
func (h Head) CheckAt() int64 { return h.At - h.Window/2 }

// end applies an End. Only the first one for a job counts, so a letter that is sent back changes nothing.
func (r *Round) end(end End) error {
	if it := r.Index.items[end.Key]; it == nil || it.status != StatusQueued {
		return nil
	}
	e, err := r.load(end.Key)
	if err != nil || e.Claim.Token != end.Token {
		return err
	}
	r.statuses = append(r.statuses, KeyStatus(end))
	if end.Status == StatusUnknown {
		r.write(end.Key, nil)
		return nil
	}
	e.Status, e.At = end.Status, min(r.Now+e.Window, MaxTime)
	r.write(end.Key, &e)
	return nil
}

// query notes a query, with the token that its job has unless the rest of the round changes the entry.
func (r *Round) query(c Command) error {
	q := KeyStatus{Key: KeyOf(c.Query)}
	if c.Identify && r.stateOf(q.Key) != 0 {
		e, err := r.load(q.Key)
		if err != nil {
			return err
		}
		q.Token = e.token()
	}
	r.queries = append(r.queries, q)
	return nil
}

// answer completes a query at the end of the round.
func (r *Round) answer(q KeyStatus) KeyStatus {
	q.Status = r.statusOf(q.Key)
	if i, ok := r.written[q.Key]; ok && r.Writes[i].Entry != nil {
		q.Token = r.Writes[i].Entry.token()
	}
	return q
}

// statusOf returns the present status of an ID.
func (r *Round) statusOf(key Key) Status {
	switch r.stateOf(key) {
	case Pending:
		return StatusScheduled
	case Canceled:
		return StatusCanceled
	case Delivered:
		if status := r.Index.items[key].status; status.IsFinal() || !r.wentToDeletedTopic(key) {
			return status
		}
	}
	return StatusUnknown
}
