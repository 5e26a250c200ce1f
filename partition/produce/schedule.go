package produce

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/notbefore"
)

// validateSchedule rejects a scheduled record that its topic could delete before it is due. A
// malformed header is left to the handlers, which must be able to copy it into a dead letter.
func (p *Producer) validateSchedule(t *topic, rec *Record) error {
	due, _ := notbefore.Parse(rec.Headers)
	if due.IsZero() {
		return nil
	}
	cfg, _ := p.cluster.CachedTopicConfig(t.id)
	if problem := scheduleProblem(time.Until(due), cfg); problem != "" {
		return &partition.Error{Code: partition.InvalidTimestamp, Text: fmt.Sprintf("the record is due at %v, but %s", due.Format(time.RFC3339), problem)}
	}
	return nil
}

// scheduleProblem explains why a topic may not keep a record for the given time, or returns "".
func scheduleProblem(delay time.Duration, cfg partition.TopicConfig) string {
	switch {
	case delay <= 0:
		return ""
	case delay > notbefore.MaxDelay:
		return "a record can be scheduled at most 366 days ahead"
	case cfg.Retention == 0:
		return "the topic's Retention is unknown; allow this client to read the topic's configuration"
	case cfg.KeyHistory:
		return "handlers would get it after later records of its key's history; delay it with service.After instead"
	case cfg.Compact:
		return "compaction could remove it earlier; send it to a topic that is not compacted"
	case cfg.RetentionBytes > 0 && !cfg.HasDefaultSize(): // an in-memory broker keeps nothing for certain
		return "the topic's RetentionBytes could delete it earlier; set that to -1"
	case cfg.Retention > 0 && delay > cfg.Retention:
		return fmt.Sprintf("the topic deletes records after %v; raise its Retention", cfg.Retention)
	}
	return ""
}
