package resize

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

// Each seed resizes a cluster several times while brokers crash, the controller changes, steps get
// lost, topics appear, and operators cancel or replace the goal. model.round checks each step.
func TestRandomResizesKeepAvailabilityAndReachTheGoal(t *testing.T) {
	for seed := range uint64(sample.Of(600)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runRandomResizes(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func runRandomResizes(t *testing.T, rng *rand.Rand) {
	all := ids{1, 2, 3, 4, 5, 6, 7}
	m := newEmptyModel(t, all[:1+2*rng.IntN(3)]...)
	m.racks, m.voterOnly = make(map[partition.BrokerID]string), ids{7}
	if racks := rng.IntN(4); racks > 1 {
		for _, id := range all {
			m.racks[id] = fmt.Sprint(rng.IntN(racks))
		}
	}
	m.start(m.voters...)
	randomGoal := func() ids {
		goal := filter(all, func(partition.BrokerID) bool { return rng.IntN(2) == 0 })
		return slices.Compact(slices.Sorted(slices.Values(append(goal, all[rng.IntN(6)]))))
	}
	createTopic := func() { // fails if there are too few brokers
		m.create(partition.TopicConfig{Name: fmt.Sprint("t", m.serial), Partitions: 1 + rng.IntN(6), Replicas: rng.IntN(2) * rng.IntN(6), MinISR: rng.IntN(2) * rng.IntN(4)})
	}
	often := func() bool { return rng.IntN(3) > 0 }
	m.mustCreate(partition.TopicConfig{Name: topics.Offsets, Partitions: 2}, partition.TopicConfig{Name: "default", Partitions: 4})
	for range 3 {
		createTopic()
		goal := randomGoal()
		require.NoError(t, m.request(partition.ResizeRequest{Brokers: goal}))
		for range rng.IntN(40) {
			switch id := all[rng.IntN(len(all))]; rng.IntN(14) {
			case 0:
				if m.kill(id); !m.hasMajority() {
					m.start(id)
				}
			case 1:
				m.start(id)
			case 2:
				m.start(goal...)
			case 3:
				m.failOver()
			case 4:
				createTopic()
			case 5:
				if often() {
					goal = randomGoal()
					require.NoError(t, m.request(partition.ResizeRequest{Brokers: goal}))
				} else {
					require.NoError(t, m.request(partition.ResizeRequest{Cancel: true}))
					m.finish()
				}
			case 6, 7, 8:
				m.catchUp(often)
			default:
				m.round(often)
			}
		}
		m.start(all...)
		m.resizeTo(goal...)
		m.checkGoal(goal)
	}
}

// checkGoal checks the state after a resize.
func (m *model) checkGoal(goal ids) {
	t, hosts := m.t, without(goal, m.voterOnly)
	require.Empty(t, without(m.voters, goal))
	require.Len(t, m.voters, []int{1, 1, 3, 3, 5, 5, 5}[len(goal)-1])
	require.Equal(t, without(ids{1, 2, 3, 4, 5, 6, 7}, goal), m.table.Resize().Drained)
	require.Equal(t, [2]int{min(len(hosts), 3), min(len(hosts), 2)}, m.replication("default"))
	for _, topic := range m.table.Topics() {
		want := topic.Config.Replicas
		if topics.IsInternal(topic.Config.Name) {
			want = control.OffsetsTopicReplication(len(hosts)).Replicas
		}
		for _, s := range topic.Partitions {
			if len(s.Replicas) != want || len(s.ISR) != want || len(without(s.Replicas, hosts)) > 0 || s.Leader != s.Replicas[0] ||
				m.countRacks(s.Replicas) != min(want, m.countRacks(hosts)) {
				t.Fatalf("topic %+v on the hosts %v in the racks %v has a partition %+v", topic.Config, hosts, m.racks, s)
			}
		}
	}
	if replicas, _ := m.load(); len(m.racks) == 0 {
		require.LessOrEqual(t, spread(replicas, hosts), 1, "replicas: %v", replicas)
	}
}

func (m *model) countRacks(brokers ids) int {
	if len(m.racks) == 0 {
		return len(brokers)
	}
	racks := make(map[string]bool)
	for _, id := range brokers {
		racks[m.racks[id]] = true
	}
	return len(racks)
}

// spread returns the difference between the highest and the lowest count of the brokers.
func spread(counts tally, brokers ids) int {
	for _, id := range brokers {
		counts[id] += 0
	}
	values := slices.Collect(maps.Values(counts))
	return slices.Max(values) - slices.Min(values)
}
