package topics

import "github.com/samsalog/samsa/partition"

// Classify returns the owner and the role of a topic, or "" and [Application]. The function exists
// reports whether another topic exists.
//
// Only Samsa uses the names with a hash. An application may have its own "players.dead", so
// GROUP.dead and GROUP.again count only as a pair, or if the topic has the handlers' batch limit. The
// limit identifies it while the other half is not yet created, or is hidden from this client.
// OUTBOX.outbox-receipts counts unless its settings are ones that a relay refuses.
func Classify(c partition.TopicConfig, exists func(name string) bool) (owner string, role Role) {
	owner, role = ParseName(c.Name)
	confirmed := true
	switch role {
	case DeadLetters:
		confirmed = c.MaxBatchBytes >= HandlerBatchBytes || exists(RequeueTopic(owner))
	case Requeue:
		confirmed = c.MaxBatchBytes >= HandlerBatchBytes || exists(DeadLetterTopic(owner))
	case Receipts:
		// Retention is zero for a Kafka topic whose configuration this client may not read.
		confirmed = c.Partitions <= 1 && (c.Retention == 0 || c.Compact && !c.CompactAndDelete)
	default:
	}
	if !confirmed {
		return "", Application
	}
	return owner, role
}

// IsApplicationTopic reports whether a topic belongs to the application, and not to Samsa.
func IsApplicationTopic(c partition.TopicConfig, metadata Finder) bool {
	_, role := Classify(c, func(name string) bool {
		_, exists := metadata.Topic(name)
		return exists
	})
	return role == Application && !IsInternal(c.Name)
}

// HoldsDeadLetters reports whether the dead letters of an existing group can be read from a topic.
// Unlike [Classify], it needs no second topic as evidence, so that no dead letter is overlooked.
func HoldsDeadLetters(group string, c partition.TopicConfig) bool {
	return c.Name == DeadLetterTopic(group) && c.Compact
}
