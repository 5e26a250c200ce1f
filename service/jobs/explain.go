package jobs

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// Explain decodes a binary record of a wait topic or a scheduler for people. event says what happened to
// which job; its wording may change. decoded is rec with the job's own key, value and headers, which are
// nil if rec does not have them. For any other record, Explain returns "" and rec.
//
// It sends no request: client only supplies the names of topics, and may be nil.
func Explain(client *samsa.Client, rec samsa.Record) (event string, decoded samsa.Record) {
	var p jobtable.Payload
	switch _, role := topics.ParseName(rec.Topic); role {
	case topics.Wait:
		event, p = explainWaitEntry(client, rec)
	case topics.JobCommands:
		event, p = explainCommand(rec.Value)
	case topics.JobTable:
		event, p = explainTableEntry(rec.Key, rec.Value)
	default:
	}
	if event != "" {
		rec.Key, rec.Value, rec.Headers = p.Key, p.Value, p.Headers
	}
	return event, rec
}

func explainWaitEntry(client *samsa.Client, rec samsa.Record) (event string, p jobtable.Payload) {
	e, err := backlog.ParseEntry(rec.Offset, rec.Key, rec.Value, rec.Headers)
	if err == nil && e.Kind == backlog.Stored {
		e.Payload, err = backlog.ParsePayload(rec.Key, rec.Value) // adds the headers
	}
	job := &e.Record
	switch {
	case err != nil:
		return "", p
	case e.Kind == backlog.Removed && e.Owner == 0:
		return "marker without a job", p
	case !e.Requeued:
		if job.Partition, job.Offset = rec.Partition, e.Source; client != nil {
			topic, _ := unexported.Router(client).View.TopicByID(e.TopicID) // only a payload has one
			job.Topic = topic.Config.Name
		}
	}
	position := strings.TrimPrefix(fmt.Sprintf("%s/%d@%d", job.Topic, job.Partition, job.Offset), "/")
	event = fmt.Sprintf("job %s %s%s", position, entryVerbs[e.Kind], explainState(timeOf(cmp.Or(e.Due, e.RetryAt)), e.Attempts, string(e.Error)))
	return event, jobtable.Payload{Key: job.Key, Value: job.Value, Headers: job.Headers}
}

var entryVerbs = [...]string{backlog.Stored: "stored", backlog.Updated: "updated", backlog.StateRemoved: "removed", backlog.Removed: "removed"}

var commandVerbs = map[jobtable.Op]string{jobtable.Send: "send", jobtable.Replace: "replace", jobtable.Cancel: "cancel", jobtable.Reschedule: "reschedule"}

func explainCommand(value []byte) (string, jobtable.Payload) {
	c, err := jobtable.DecodeCommand(value)
	if err != nil {
		return "", jobtable.Payload{}
	}
	if c.Discarded != "" && c.Forget == "" {
		return fmt.Sprintf("mark job %q as discarded", c.Discarded), c.Payload
	}
	if c.Forget != "" {
		return fmt.Sprintf("forget job %q", c.Forget), c.Payload
	}
	return fmt.Sprintf("%s job %q%s", commandVerbs[c.Op], c.ID, explainState(timeOf(c.Due), 0, "")), c.Payload
}

// explainTableEntry names a job by the start of its key too, because only a pending entry has the ID.
func explainTableEntry(key, value []byte) (event string, p jobtable.Payload) {
	if !jobtable.IsEntry(key) {
		if c, err := jobtable.DecodeCheckpoint(value); err == nil {
			event = fmt.Sprintf("checkpoint, scheduled jobs: %d, IDs: %d", c.Pending, c.IDs)
		}
		return event, p
	}
	switch e, err := jobtable.DecodeEntry(value); {
	case value == nil:
		event = "forgotten"
	case err != nil:
		return "", p
	case e.State == jobtable.Delivered:
		event = "delivered"
	case e.State == jobtable.Canceled:
		event = "canceled"
	default:
		event, p = fmt.Sprintf("scheduled as %q%s", e.ID, explainState(timeOf(e.At), int(e.Failures), e.Error)), e.Payload
	}
	return fmt.Sprintf("job #%x %s", key[:4], event), p
}

func explainState(due time.Time, attempts int, failure string) (text string) {
	if !due.IsZero() {
		text += ", due " + due.Format(time.DateTime)
	}
	if attempts > 0 {
		text += fmt.Sprintf(", failed attempts: %d", attempts)
	}
	if failure != "" {
		text += ", error: " + failure
	}
	return text
}
