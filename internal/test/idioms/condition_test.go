package idioms

import (
	"fmt"
	"time"
)

// A condition is the input and the circumstances of one run of a program.
type condition struct {
	records    int // for each input topic, or for the program to send
	partitions int
	batch      int // records that are sent together
	valueBytes int
	compressed bool

	late       bool          // all input is there before the program starts
	span       time.Duration // over which the input arrives otherwise; zero means defaultSpan
	outage     time.Duration // for which broker 1 is down, from outageStart on
	replicated bool          // three brokers instead of one
	poisoned   bool          // the first record can never be stored, and an operator deletes it
	crashes    bool          // the program's first instance is killed at crashTime

	unsteady figure // it varies too much between runs to be compared
}

const (
	defaultSpan = 30 * time.Second
	outageStart = 2 * time.Second

	// serialWork is the time that one goroutine needs for all records of a topic.
	serialWork = 20 * time.Second
)

// These are the inputs that several programs share.
var (
	trickle      = condition{records: 600, partitions: 12, batch: 1, valueBytes: 100}
	singles      = condition{records: 1200, partitions: 12, batch: 1, valueBytes: 100, late: true}
	backlog      = condition{records: 4800, partitions: 12, batch: 20, valueBytes: 100, late: true}
	onePartition = condition{records: 2000, partitions: 1, batch: 20, valueBytes: 100, late: true}
	imported     = condition{records: 100_000, partitions: 100, batch: 1000, valueBytes: 100, late: true, compressed: true}
	documents    = condition{records: 360, partitions: 12, batch: 1, valueBytes: 100_000, late: true}
)

func (c condition) withOutage(d time.Duration) condition {
	c.outage = d
	return c
}

func (c condition) withReplicas() condition {
	c.replicated = true
	return c
}

func (c condition) withPoison() condition {
	c.poisoned = true
	return c
}

func (c condition) withCrash() condition {
	c.crashes = true
	return c
}

func (c condition) withUnsteady(f figure) condition {
	c.unsteady = f
	return c
}

// String names every setting, so that the figures of different inputs are never compared.
func (c condition) String() string {
	name := fmt.Sprintf("%dx%dB,%dp,batch%d", c.records, c.valueBytes, c.partitions, c.batch)
	for _, option := range []struct {
		isSet bool
		text  string
	}{
		{c.compressed, "zstd"},
		{c.late, "late"},
		{c.span > 0, fmt.Sprint("over", c.span.Seconds(), "s")},
		{c.outage > 0, fmt.Sprint("outage", c.outage.Seconds(), "s")},
		{c.replicated, "replicated"},
		{c.poisoned, "poisoned"},
		{c.crashes, "crash"},
	} {
		if option.isSet {
			name += "," + option.text
		}
	}
	return name
}
