package table

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A fetchOrder decides the order in which a leader fills the responses of one stream.
//
// The partitions that were at their end come first, unless they have filled the last response. The
// lagging ones follow, alternately by smallest lag and by longest wait. So a live partition that a
// burst has pushed out of a response does not wait for the burst, and no backlog starves.
type fetchOrder struct {
	rotation         int  // of the partitions that were at their end
	longestWaitFirst bool // otherwise the smallest lag is first
	overdue          bool // the last response had no space for any lagging partition
}

// arrange returns the requests in the order for the next fetch.
func (o *fetchOrder) arrange(requests []request, sweep bool) []request {
	var caughtUp, lagging []request
	for _, r := range requests {
		if r.cursor.statusOf(sweep).lag > 0 {
			lagging = append(lagging, r)
		} else {
			caughtUp = append(caughtUp, r)
		}
	}
	slices.SortStableFunc(lagging, func(a, b request) int {
		return o.compare(a.cursor.statusOf(sweep), b.cursor.statusOf(sweep))
	})
	first := o.rotation % max(len(caughtUp), 1)
	if o.overdue {
		return slices.Concat(lagging, caughtUp[first:], caughtUp[:first])
	}
	return slices.Concat(caughtUp[first:], caughtUp[:first], lagging)
}

func (o *fetchOrder) compare(a, b *requestStatus) int {
	byWait := cmp.Compare(b.skips, a.skips)
	if o.longestWaitFirst {
		return byWait
	}
	return cmp.Or(cmp.Compare(a.lag, b.lag), byWait)
}

// noteResponse follows a response, after the cursors have moved. A response has the end of each
// partition, even if it has no space for its records.
func (o *fetchOrder) noteResponse(done *fetch) {
	var skippedLagging, servedLagging bool
	for i, data := range done.data {
		c := done.requests[i].cursor
		status := c.statusOf(done.sweep)
		wasLagging := status.lag > 0
		status.lag = 0
		if answer := done.answers[i]; !done.sweep && answer.Code == partition.OK {
			status.lag = max(answer.Stable()-c.Next, 0)
		}
		if len(data) > 0 || status.lag == 0 {
			status.skips = 0
			servedLagging = servedLagging || (wasLagging && len(data) > 0)
		} else {
			status.skips++
			skippedLagging = skippedLagging || wasLagging
		}
	}
	if !o.overdue {
		o.rotation++
	}
	if servedLagging {
		o.longestWaitFirst = !o.longestWaitFirst
	}
	o.overdue = skippedLagging && !servedLagging && !o.overdue
}
