package topicconfig

import (
	"math"
	"strconv"
)

// formerlyIgnored has the configs that earlier releases accepted for a new topic and then ignored, with
// the highest value of each. They took any number from 0, and read false as 0 and true as 1.
var formerlyIgnored = map[string]float64{
	SegmentMs:                        math.Inf(1),
	"segment.jitter.ms":              math.Inf(1),
	"segment.index.bytes":            math.Inf(1),
	"index.interval.bytes":           math.Inf(1),
	"file.delete.delay.ms":           math.Inf(1),
	"flush.messages":                 math.Inf(1),
	"flush.ms":                       math.Inf(1),
	"preallocate":                    1,
	"min.cleanable.dirty.ratio":      1,
	DeleteRetention:                  24 * 60 * 60 * 1000,
	MinCompactionLag:                 0,
	"unclean.leader.election.enable": 0,
	"remote.storage.enable":          0,
}

// IsIgnoredAtCreation reports whether op has a value that is invalid in Kafka, such as segment.ms=0, but
// that earlier releases accepted for a new topic. The topic gets the default, as it did then.
func IsIgnoredAtCreation(op Op) bool {
	highest, ok := formerlyIgnored[op.Name]
	if !ok {
		return false
	}
	d, _ := find(definitions, op.Name)
	if _, err := d.normalize(op.Value); err == nil {
		return false
	}
	n, err := strconv.ParseFloat(op.Value, 64)
	switch op.Value {
	case "false":
		n, err = 0, nil
	case "true":
		n, err = 1, nil
	}
	return err == nil && n >= 0 && n <= highest
}
