package consume

// Place identifies a partition by topic name and partition number.
//
// Deprecated: Use [TopicPartition].
type Place = TopicPartition

// Places converts a slice of the caller's partition type to a slice of TopicPartition.
//
// Deprecated: Use [ToTopicPartitions].
func Places[P like](all []P) []TopicPartition { return ToTopicPartitions(all) }

// Named converts a slice between two types that have the same fields as TopicPartition.
//
// Deprecated: Use [ConvertPartitions].
func Named[To, From like](all []From) []To { return ConvertPartitions[To](all) }
