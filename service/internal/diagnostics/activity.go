package diagnostics

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
)

// maxListed is more attempts or errors than fit in a heartbeat.
const maxListed = 128

// An Activity holds the facts about a member's jobs that are stored nowhere. It accompanies the Report.
type Activity struct {
	Topics   []string    `json:"topics,omitempty"`
	Attempts []Attempt   `json:"attempts,omitempty"`
	Errors   []LastError `json:"errors,omitempty"`
	Outputs  []string    `json:"outputs,omitempty"` // the OutputDigest of each topic that the member has written

	// FailingFor is the time for which a route has failed on every record. It is 0 during the first minute.
	FailingFor time.Duration `json:"failing_ns,omitempty"`

	// These count the elements that did not fit.
	MoreAttempts int `json:"more_attempts,omitempty"`
	MoreErrors   int `json:"more_errors,omitempty"`
}

// A Position locates a record in the topic from which the member has read it.
type Position struct {
	Topic     int               `json:"t,omitempty"` // index in Activity.Topics
	Partition samsa.PartitionID `json:"p,omitempty"`
	Offset    samsa.Offset      `json:"o"`
}

// An Attempt is a running job.
type Attempt struct {
	Position
	Started int64 `json:"at"`                // in Unix milliseconds
	Failed  int   `json:"failed,omitempty"`  // earlier attempts
	Stored  bool  `json:"stored,omitempty"`  // the job is in the wait log
	Retried bool  `json:"retried,omitempty"` // the wait log counts it as retrying
}

// A LastError is the error of a job that is not in the wait log.
type LastError struct {
	Position
	Text string `json:"text"`
}

func (a *Activity) position(r Record) Position {
	if !slices.Contains(a.Topics, r.Topic) {
		a.Topics = append(a.Topics, r.Topic)
	}
	return Position{slices.Index(a.Topics, r.Topic), r.Partition, r.Offset}
}

// AddAttempt adds an attempt, and sets its position.
func (a *Activity) AddAttempt(r Record, attempt Attempt) {
	if len(a.Attempts) == maxListed {
		a.MoreAttempts++
		return
	}
	attempt.Position = a.position(r)
	a.Attempts = append(a.Attempts, attempt)
}

// AddError adds the last error of a job.
func (a *Activity) AddError(r Record, text string) {
	if len(a.Errors) == maxListed {
		a.MoreErrors++
		return
	}
	a.Errors = append(a.Errors, LastError{a.position(r), truncate(text)})
}

// Partition returns the partition of a position, or the zero value if that is invalid.
func (a *Activity) Partition(p Position) samsa.TopicPartition {
	if p.Topic < 0 || p.Topic >= len(a.Topics) {
		return samsa.TopicPartition{}
	}
	return samsa.TopicPartition{Topic: a.Topics[p.Topic], Partition: p.Partition}
}

// shortened returns a without a quarter of its errors, or else of its attempts, or else of its outputs.
func (a *Activity) shortened() *Activity {
	if len(a.Attempts)+len(a.Errors) == 0 {
		return &Activity{Outputs: a.Outputs[:len(a.Outputs)*3/4], FailingFor: a.FailingFor, MoreAttempts: a.MoreAttempts, MoreErrors: a.MoreErrors}
	}
	attempts, errors := a.Attempts, a.Errors[:len(a.Errors)*3/4]
	if len(a.Errors) == 0 {
		attempts = attempts[:len(attempts)*3/4]
	}
	short := &Activity{
		Outputs: a.Outputs, FailingFor: a.FailingFor,
		MoreAttempts: a.MoreAttempts + len(a.Attempts) - len(attempts), MoreErrors: a.MoreErrors + len(a.Errors) - len(errors),
	}
	for _, attempt := range attempts {
		short.AddAttempt(Record{a.Topics[attempt.Topic], attempt.Partition, attempt.Offset}, attempt)
	}
	for _, e := range errors {
		short.AddError(Record{a.Topics[e.Topic], e.Partition, e.Offset}, e.Text)
	}
	return short
}

type reportWithActivity struct {
	Report
	Activity *Activity `json:"jobs"`
}

// EncodeWith is like [Report.Encode], but adds as much of an activity as fits in a heartbeat.
func (r Report) EncodeWith(a *Activity) string {
	r = r.shortened()
	for ; ; a = a.shortened() {
		b, _ := json.Marshal(reportWithActivity{r, a}) // strings and integers cannot fail
		if len(b) <= group.MaxDiagnostics || len(a.Attempts)+len(a.Errors)+len(a.Outputs) == 0 {
			return string(b)
		}
	}
}

// ParseActivity returns the activity in a member's diagnostics, or nil if they have none.
func ParseActivity(text string) *Activity {
	var r reportWithActivity
	if json.Unmarshal([]byte(text), &r) != nil {
		return nil
	}
	return r.Activity
}
