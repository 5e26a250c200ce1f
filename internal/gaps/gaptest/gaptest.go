// Package gaptest gives tests the gaps that a restore from a backup leaves.
package gaptest

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

// Size is the number of offsets that Append skips. It exceeds 2^32, and takes several batches.
const Size = 5_000_000_000

// Append appends Size offsets without records to each partition of the topics.
func Append(t testing.TB, client *samsa.Client, topics ...string) {
	t.Helper()
	router := unexported.Router(client)
	for _, name := range topics {
		topic, err := router.Find(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for p := range topic.Partitions {
			id, _, end, err := router.Bounds(t.Context(), name, partition.PartitionID(p))
			if err == nil {
				_, err = router.Backups().Load(t.Context(), partition.LoadRequest{ID: id, End: end + Size}, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
