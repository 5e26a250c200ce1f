package kafka

import (
	"fmt"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

// This file has the helpers that the requests for topic administration share.

// A topicRef identifies a topic by name or by ID.
type topicRef struct {
	byID bool
	name string
	id   partition.UUID
}

// withoutRepeats is like distinctBy, and also returns the keys that occur more than once. CreateTopics
// rejects those, because the entries may contradict each other.
func withoutRepeats[T any, K comparable](all []T, key func(T) K) (distinct []T, repeated map[K]bool) {
	repeated = make(map[K]bool, len(all))
	for _, x := range all {
		_, seen := repeated[key(x)]
		if repeated[key(x)] = seen; !seen {
			distinct = append(distinct, x)
		}
	}
	return distinct, repeated
}

func repeatedTopicError(name string) (int16, *string) {
	return errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("the request names topic %q more than once", name))
}
