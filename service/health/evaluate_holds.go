package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// A hold sums up the records that the brokers keep only for one group.
type hold struct {
	bytes      int64
	partitions []samsa.TopicPartition
}

func (s *snapshot) evaluateHolds() {
	holds := make(map[string]hold)
	for _, b := range s.Brokers {
		if b.Status == nil {
			continue
		}
		for _, r := range b.Status.Replicas {
			if r.HeldBy != "" {
				h := holds[r.HeldBy]
				holds[r.HeldBy] = hold{h.bytes + r.HeldBytes, append(h.partitions, r.TopicPartition)}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(holds)) {
		h := holds[name]
		slices.SortFunc(h.partitions, comparePartitions)
		s.add(Problem{
			Kind: HeldRecords, Group: name, Partitions: h.partitions,
			Message: fmt.Sprintf("Group %s has not handled %s of records in %s, which would otherwise be deleted by now.",
				formatGroup(name), textfmt.Size(h.bytes), formatPartitions(h.partitions)),
			Remedy: fmt.Sprintf("Run its handlers until they have caught up. If it no longer reads the topic, `samsa group delete-offsets %[1]s %[2]s` "+
				"frees the records. If the group is obsolete, `samsa group delete %[1]s` does.", shellWord(name), heldTopic(h.partitions)),
		})
	}
}

// heldTopic returns the topic of the sorted partitions as an argument of a command, or a placeholder if they
// have several, of which the group may still read some.
func heldTopic(partitions []samsa.TopicPartition) string {
	if topic := partitions[0].Topic; topic == partitions[len(partitions)-1].Topic {
		return shellWord(topic)
	}
	return "TOPIC"
}
