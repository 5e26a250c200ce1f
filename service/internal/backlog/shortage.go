package backlog

// A job that a limit has refused waits for space that only later records may free, such as timers that delete keys. So
// the partition must still be read, and the index may outgrow its budget; see [Index.Full]. All these jobs wait for the
// same event, so a few retries probe for it, and the others follow once those succeed.

const (
	probeBurst    = 300 // retries that may start at once
	probeInterval = 200 // milliseconds per retry that is refused again
)

// A Shortage is the reason why a limit has refused the latest attempt of a job. The log does not store it.
type Shortage uint8

// The shortages. Each has its own queue, so that new keys cannot hold up the existing ones, which free the space.
const (
	NoShortage     Shortage = iota
	ShortageNewKey          // the record would add a key to a state
	ShortageOther
)

// A shortageQueue holds the jobs with one shortage whose retry is due. A retry needs a token, and each job that
// no longer has the shortage returns two. So the rate doubles with each round while there is space.
type shortageQueue struct {
	jobs   jobQueue
	fullAt int64 // when the token bucket will be full again
}

func (q *shortageQueue) availableAt() int64 { return q.fullAt - (probeBurst-1)*probeInterval }

func (x *Index) queueFor(s Shortage) *shortageQueue { return &x.shortages[s-1] }

// ShortageOf returns the value of [SetShortage].
func ShortageOf(j *Job) Shortage { return j.shortage }

// SetShortage sets the shortage of a job that is in memory.
func SetShortage(x *Index, j *Job, s Shortage) {
	if j.shortage == s {
		return
	}
	if j.shortage != NoShortage {
		x.queueFor(j.shortage).fullAt -= 2 * probeInterval
		x.countRefused(-1)
	}
	j.shortage = s
	if s != NoShortage {
		x.countRefused(1)
	}
}

func (x *Index) countRefused(delta int) {
	x.refused += delta
	x.budget.refused += delta
}

// releaseProbes makes up to n jobs of each shortage ready.
func (x *Index) releaseProbes(now int64, n int) {
	for i := range x.shortages {
		q := &x.shortages[i]
		for released := 0; released < n && len(q.jobs) > 0 && q.availableAt() <= now; released++ {
			q.fullAt = max(q.fullAt, now) + probeInterval
			x.ready = append(x.ready, q.jobs.pop())
		}
	}
}
