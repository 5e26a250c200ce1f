package handle

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	slowCallThreshold   = time.Minute // applies without Config.Timeout
	slowCallLogInterval = 10 * time.Minute
	failureLogInterval  = time.Minute
	maxTrackedFailures  = 8 // per partition; other records take their places when they fail again
)

// openFailures holds the latest failure of some of a partition's unfinished records.
type openFailures []diagnostics.Failure

// update applies the result of an attempt, also to the record's LastError.
func (f *openFailures) update(it *window.Item, res *attemptResult) {
	if res.failed && !res.reportable && res.errText == "" { // the attempt says nothing about the record
		return
	}
	if res.reportable {
		it.LastError = res.errText
	}
	if len(*f) > 0 {
		*f = slices.DeleteFunc(*f, func(old diagnostics.Failure) bool { return old.Record == identify(it) })
	}
	if res.reportable && !res.letterWritten && len(*f) < maxTrackedFailures {
		*f = append(*f, diagnostics.Failure{Record: identify(it), Attempt: it.Attempt, Error: res.errText})
	}
}

func identify(it *window.Item) diagnostics.Record {
	return diagnostics.Record{Topic: it.Record.Topic, Partition: it.Record.Partition, Offset: it.Record.Offset}
}
