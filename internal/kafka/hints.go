package kafka

import (
	"fmt"
	"math"
	"strconv"
)

// hints are configurations that many programs give a new topic, and that a topic of Samsa does not have. They say how Kafka
// arranges its files, or ask for what is so anyway. Each one has the highest value that a topic satisfies without it. false
// counts as 0, and true as 1. They can be given to a new topic, and not changed later, because nothing would change.
var hints = map[string]float64{
	"segment.jitter.ms":              math.Inf(1),
	"segment.index.bytes":            math.Inf(1),
	"index.interval.bytes":           math.Inf(1),
	"file.delete.delay.ms":           math.Inf(1),
	"preallocate":                    1,
	"min.cleanable.dirty.ratio":      1,
	"flush.messages":                 math.Inf(1), // what is synced before each answer, samsa.durability says
	"flush.ms":                       math.Inf(1),
	"unclean.leader.election.enable": 0, // an operator decides
	"remote.storage.enable":          0,
}

// hint reports whether a configuration is a hint. It returns an error if the topic would not do what the client wants.
func hint(name string, value *string) (known bool, err error) {
	most, known := hints[name]
	if !known || value == nil {
		return known, nil
	}
	n, err := strconv.ParseFloat(*value, 64)
	switch *value {
	case "false":
		n, err = 0, nil
	case "true":
		n, err = 1, nil
	}
	switch {
	case err != nil || n < 0:
		return true, fmt.Errorf("%s is %q; it must be a number", name, *value)
	case n > most:
		return true, fmt.Errorf("%s is %s; Samsa's topics have at most %s", name, *value, strconv.FormatFloat(most, 'f', -1, 64))
	}
	return true, nil
}
