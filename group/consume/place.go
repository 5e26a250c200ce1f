package consume

import (
	"fmt"

	"github.com/samsalog/samsa/partition"
)

// A TopicPartition identifies a partition by topic name and partition number.
type TopicPartition struct {
	Topic     string
	Partition partition.PartitionID
}

func (p TopicPartition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

// like matches any struct type with the same fields as TopicPartition, such as one declared in the
// caller's package. It appears in released signatures, so its name must stay.
type like interface {
	~struct {
		Topic     string
		Partition partition.PartitionID
	}
}

// ToTopicPartitions converts a slice of the caller's partition type to a slice of TopicPartition.
func ToTopicPartitions[P like](all []P) []TopicPartition {
	return ConvertPartitions[TopicPartition](all)
}

// ConvertPartitions converts a slice between two types that have the same fields as TopicPartition.
func ConvertPartitions[To, From like](all []From) []To {
	out := make([]To, len(all))
	for i, p := range all {
		out[i] = To(p)
	}
	return out
}
