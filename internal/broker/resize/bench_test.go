package resize

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// The executor plans once, and then runs a round after each change. A waiting client does both once
// a second.
func BenchmarkGrowFromThreeToFive(b *testing.B) {
	for _, topics := range []int{100, 1000} {
		m := newModel(b, 1, 2, 3)
		for i := range topics {
			m.mustCreate(config{Name: fmt.Sprint("t", i), Partitions: 10})
		}
		m.start(4, 5)
		require.NoError(b, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3, 4, 5}}))
		m.voters = ids{1, 2, 3, 4, 5}
		plan := newPlan(m.cluster())
		b.Run(fmt.Sprint("plan/partitions=", 10*topics), func(b *testing.B) {
			for b.Loop() {
				newPlan(m.cluster())
			}
		})
		b.Run(fmt.Sprint("round/partitions=", 10*topics), func(b *testing.B) {
			for b.Loop() {
				c, _ := newCluster(m.table.Image(partition.UUID{}, 1, m.voters))
				plan.Update(c).Next(c)
			}
		})
	}
}
