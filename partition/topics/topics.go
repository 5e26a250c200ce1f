// Package topics (engine internals) names the topics that Samsa keeps for itself, and matches topic names with patterns.
package topics

import (
	"slices"
	"strings"
)

// Offsets is the topic that stores consumer groups and their committed offsets.
const Offsets = "__consumer_offsets"

// OffsetsPartitions is the partition count of [Offsets].
const OffsetsPartitions = 8

var internal = []string{Offsets}

// IsInternal reports whether name is one of Samsa's internal topics. Any client may trigger the
// creation of such a topic, but applications may not configure it, write to it or delete it.
func IsInternal(name string) bool { return slices.Contains(internal, name) }

// InternalFold returns the internal topic whose name equals name if case is ignored.
func InternalFold(name string) (topic string, ok bool) {
	for _, topic := range internal {
		if strings.EqualFold(name, topic) {
			return topic, true
		}
	}
	return "", false
}

// ReservedKeyPrefix begins the keys of the tombstones that Samsa writes for itself into a state topic.
const ReservedKeyPrefix = "\x00samsa/"
