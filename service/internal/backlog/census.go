package backlog

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// Fingerprint returns the Checkpoint.Log for the wait topic with the given ID.
func Fingerprint(topicID [16]byte) uint32 { return handlercommit.Fingerprint(topicID) }

// A Census lists the jobs that a new owner would keep. Unlike a [Replay], it holds all scheduled jobs,
// and does not prepare to run any.
type Census struct {
	Takeover Takeover
	jobs     entryList[ListedJob]
}

// A ListedJob is a job in a [Census].
type ListedJob struct {
	At     samsa.Offset // offset of the payload in the wait log
	Source samsa.Offset // offset of the original record
	Due    int64        // as in Payload
	State  *State       // nil if the job has no state entry
}

func (j ListedJob) offset() samsa.Offset { return j.At }

// Apply processes the next entry of the log. It retains none of its arguments.
func (c *Census) Apply(at samsa.Offset, key, value []byte, headers []samsa.Header) error {
	kind, _, err := parseKey(key)
	if err != nil {
		return err
	}
	if kind == kindPayload && value != nil {
		p, _, err := parsePayloadWithoutHeaders(key, value)
		if v := c.Takeover.verdict(at, &p); err == nil && (v == keep || v == rescue) {
			c.jobs.add(ListedJob{At: at, Source: p.Source, Due: p.Due})
		}
		return err
	}
	target, err := parseTarget(headers)
	if err != nil {
		return err
	}
	switch i, listed := c.jobs.find(target); {
	case kind == kindPayload:
		c.jobs.remove(target)
	case listed && value != nil:
		fields := reader{buf: value}
		c.jobs.values[i].State = new(fields.state())
		return fields.err
	}
	return nil
}

// Jobs returns the jobs in the order of the log.
func (c *Census) Jobs() []ListedJob {
	if c.jobs.holes > 0 {
		c.jobs.compact()
	}
	return c.jobs.values
}

// NextDue returns the Summary.NextDue for the jobs.
func (c *Census) NextDue() int64 {
	var first int64
	for _, j := range c.Jobs() {
		if j.Due != 0 && (first == 0 || j.Due < first) {
			first = j.Due
		}
	}
	return (first + 999) / 1000
}
