package samsa

import (
	"time"

	"github.com/samsalog/samsa/internal/notbefore"
)

// NotBefore returns a header that schedules a record: the handlers of package service/handle do not
// start it before t. Other consumers receive the record immediately. See also [TypedTopic.SendAt].
//
// A scheduled record holds up nothing while it waits. When it is due, it joins the order of its key
// like a record that has just been sent.
//
// The record must survive until t even if no handler runs, so a send fails with
// [ErrInvalidTimestamp] if t is further ahead than the topic's Retention or 366 days, or if the topic
// is compacted or has RetentionBytes other than the default of an in-memory broker. A time in the past
// is always accepted.
func NotBefore(t time.Time) Header { return notbefore.Header(t) }
