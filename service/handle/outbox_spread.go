package handle

import "github.com/samsalog/samsa"

// maxKeylessRun is the number of handler calls whose records without a key share a partition. Each further partition
// costs a transaction a batch and a marker, which a chain of quick handlers would otherwise pay for almost every record.
const maxKeylessRun = 16

// keylessRuns divides the records of a transaction that have no key into runs. The runs of a topic go to consecutive
// partitions. A run has at most one record of each call, so the jobs into which a call splits its work are spread one by one.
type keylessRuns struct {
	numbers []int                 // for each record without a key, the number of its run within its topic
	latest  map[string]keylessRun // by topic
	calls   int
}

type keylessRun struct{ number, length, lastCall int }

// add assigns runs to the output of one call.
func (r *keylessRuns) add(output []samsa.Record) {
	r.calls++
	for i := range output {
		if output[i].Key != nil {
			continue
		}
		if r.latest == nil {
			r.latest = make(map[string]keylessRun)
		}
		run := r.latest[output[i].Topic]
		if run.lastCall == r.calls || run.length == maxKeylessRun {
			run = keylessRun{number: run.number + 1}
		}
		run.length++
		run.lastCall = r.calls
		r.latest[output[i].Topic] = run
		r.numbers = append(r.numbers, run.number)
	}
}
