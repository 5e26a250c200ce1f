package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

// changeSourceMetadata counts the lookups of topics, and lists their changes.
type changeSourceMetadata struct {
	memTopics
	entries []delta.TopicChanges // the entry at index i has the offset i+1
	lookups int
}

func (m *changeSourceMetadata) Topic(name string) (partition.UUID, int, bool) {
	m.lookups++
	t, ok := m.memTopics[name]
	return t.ID, t.Partitions, ok
}

func (*changeSourceMetadata) Brokers() []partition.Broker { return nil }

func (*changeSourceMetadata) CreatedAt(partition.ID) (log.Offset, bool) { return 1, true }

func (m *changeSourceMetadata) TopicChanges(after log.Offset) delta.TopicChanges {
	all := delta.TopicChanges{Offset: log.Offset(len(m.entries)), Complete: true, Names: map[partition.UUID]string{}}
	for _, e := range m.entries[after:] {
		all.Complete = all.Complete && e.Complete
		maps.Copy(all.Names, e.Names)
	}
	return all
}

func (m *changeSourceMetadata) set(name string, id byte, partitions int) {
	t := Topic{Name: name, ID: partition.UUID{id}, Partitions: partitions}
	m.memTopics[name] = t
	m.entries = append(m.entries, delta.TopicChanges{Complete: true, Names: map[partition.UUID]string{t.ID: name}})
}

func TestServiceLooksUpOnlyTheTopicsThatHaveChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta := &changeSourceMetadata{memTopics: make(map[string]Topic)}
		names := []string{"later"}
		for i := range byte(100) {
			names = append(names, fmt.Sprint("tenant-", i))
			meta.set(fmt.Sprint("tenant-", i), i+1, 1)
		}
		s := NewService(ServiceConfig{}, new(memStore), meta)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = s.Run(ctx) }()
		synctest.Wait()
		joined := s.Heartbeat(ctx, HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Epoch: Join, Topics: names})
		require.Len(t, joined.Assignment.Partitions, 100)
		s.MetadataChanged()

		for _, step := range []struct {
			name            string
			change          func()
			lookups, target int
		}{
			{"election", func() { meta.entries = append(meta.entries, delta.TopicChanges{Complete: true}) }, 0, 100},
			{"other topic", func() { meta.set("other", 200, 1) }, 0, 100},
			{"awaited topic", func() { meta.set("later", 201, 2) }, 1, 102},
			{"more partitions", func() { meta.set("tenant-7", 8, 4) }, 1, 105},
			{"deletion", func() {
				delete(meta.memTopics, "tenant-7")
				meta.entries = append(meta.entries, delta.TopicChanges{})
			}, 101, 101},
		} {
			synctest.Wait()
			meta.lookups = 0
			step.change()
			s.MetadataChanged()
			synctest.Wait()
			require.Equal(t, step.lookups, meta.lookups, step.name)
			require.Len(t, s.currentTerm.groups["g"].members["m"].targetAssignment, step.target, step.name)
		}
	})
}

func TestSequentialSearchComparesConsecutiveKeysOnce(t *testing.T) {
	sorted := []int{2, 4, 6, 8, 10}
	comparisons := 0
	find := sequentialSearch(sorted, func(a, b int) int {
		comparisons++
		return a - b
	})
	for _, key := range sorted {
		find(key)
	}
	require.Equal(t, len(sorted), comparisons)
	for _, key := range []int{11, 10, 1, 2, 2, 7, 8, 4} {
		_, found := find(key)
		require.Equal(t, slices.Contains(sorted, key), found, key)
	}
}
