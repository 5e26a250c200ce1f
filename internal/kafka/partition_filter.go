package kafka

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// A partitionFilter selects the partitions that a request names, or all of them. It ignores
// duplicates, and partitions that do not exist.
type partitionFilter struct {
	all   bool
	named map[string][]int32
}

func (f *partitionFilter) add(topic string, partitions []int32) {
	if f.named == nil {
		f.named = make(map[string][]int32)
	}
	f.named[topic] = append(f.named[topic], partitions...)
}

// topics returns the selected topics, sorted by name.
func (f *partitionFilter) topics(view cluster.View) (selected []partition.Topic) {
	if f.all {
		return view.Topics()
	}
	for _, name := range slices.Sorted(maps.Keys(f.named)) {
		if t, ok := view.Topic(name); ok {
			selected = append(selected, t)
		}
	}
	return selected
}

// partitions returns the selected partitions of t in ascending order.
func (f *partitionFilter) partitions(t partition.Topic) (selected []int32) {
	if f.all {
		for n := range t.Partitions {
			selected = append(selected, int32(n))
		}
		return selected
	}
	for _, n := range f.named[t.Config.Name] {
		if n >= 0 && int(n) < len(t.Partitions) {
			selected = append(selected, n)
		}
	}
	slices.Sort(selected)
	return slices.Compact(selected)
}
