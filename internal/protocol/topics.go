package protocol

import (
	"slices"
	"strings"

	"github.com/samsalog/samsa/replica/control"
)

var internalTopics = []string{control.OffsetsTopic}

// IsInternalTopic reports whether name is one of Samsa's internal topics. Any client may trigger
// the creation of such a topic, but applications may not configure it, write to it or delete it.
func IsInternalTopic(name string) bool { return slices.Contains(internalTopics, name) }

// InternalTopicFold returns the internal topic whose name equals name if case is ignored.
func InternalTopicFold(name string) (internal string, ok bool) {
	for _, internal := range internalTopics {
		if strings.EqualFold(name, internal) {
			return internal, true
		}
	}
	return "", false
}
