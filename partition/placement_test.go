package partition

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func brokersInRacks(racks ...string) []Broker {
	brokers := make([]Broker, len(racks))
	for i, rack := range racks {
		brokers[i] = Broker{ID: BrokerID(i + 1), Rack: rack}
	}
	return brokers
}

func maxMinusMin(counts []int) int { return slices.Max(counts) - slices.Min(counts) }

func TestReplicaPlacementSpreadsEvenlyOverBrokers(t *testing.T) {
	for n := 1; n <= 9; n++ {
		for replicas := 1; replicas <= n; replicas++ {
			for partitions := range 50 {
				placed, err := Place(brokersInRacks(make([]string, n)...), nil, partitions, replicas, partitions*7)
				require.NoError(t, err)
				require.Len(t, placed, partitions)
				leads, holds := make([]int, n), make([]int, n)
				for _, list := range placed {
					require.Len(t, sortedBrokerSet(list), replicas)
					leads[list[0]-1]++
					for _, id := range list {
						holds[id-1]++
					}
				}
				on := fmt.Sprintf("%d partitions of %d replicas on %d brokers: %v, %v", partitions, replicas, n, leads, holds)
				require.LessOrEqual(t, maxMinusMin(leads), 1, on)
				require.LessOrEqual(t, maxMinusMin(holds), 1, on)
			}
		}
	}
}

// For any rack layout, the numbers of leaders per broker differ by at most one, and each partition
// is spread as evenly as possible over the racks.
func TestReplicaPlacementIsRackAwareAndEven(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		racks := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 1, 9).Draw(t, "racks")
		brokers := brokersInRacks(racks...)
		replicas := rapid.IntRange(1, len(brokers)).Draw(t, "replicas")
		present, err := Place(brokers, nil, rapid.IntRange(0, 20).Draw(t, "present"), replicas, rapid.IntRange(0, 9).Draw(t, "start"))
		require.NoError(t, err)
		more, err := Place(brokers, present, rapid.IntRange(0, 20).Draw(t, "partitions"), replicas, rapid.IntRange(0, 9).Draw(t, "then"))
		require.NoError(t, err)
		size := make(map[string]int)
		for _, rack := range racks {
			size[rack]++
		}
		leads := make([]int, len(brokers))
		for _, list := range slices.Concat(present, more) {
			leads[list[0]-1]++
			perRack := make(map[string]int)
			for _, id := range list {
				perRack[racks[id-1]]++
			}
			require.Len(t, sortedBrokerSet(list), replicas)
			require.Len(t, perRack, min(len(size), replicas), "%v in %v", list, racks)
			for rack, n := range perRack {
				for other := range size {
					require.False(t, n > perRack[other]+1 && size[other] > perRack[other], "%v crowds %s and not %s: %v", list, rack, other, racks)
				}
			}
		}
		require.LessOrEqual(t, maxMinusMin(leads), 1, "%v", leads)
	})
}

func TestPlacingAddedPartitionsEvensOutExistingImbalance(t *testing.T) {
	brokers := brokersInRacks("", "", "", "")
	present := [][]BrokerID{{1, 2}, {1, 2}, {2, 1}, {9, 1}}
	more, err := Place(brokers, present, 8, 2, 0)
	require.NoError(t, err)
	leads, holds := make([]int, 9), make([]int, 9)
	for _, list := range slices.Concat(present, more) {
		leads[list[0]-1]++
		for _, id := range list {
			holds[id-1]++
		}
	}
	require.LessOrEqual(t, maxMinusMin(leads[:4]), 1, "%v", leads)
	require.LessOrEqual(t, maxMinusMin(holds[:4]), 1, "%v", holds)
}

func TestReplicaPlacementSkipsVoterOnlyBrokers(t *testing.T) {
	brokers := brokersInRacks("", "", "")
	brokers[1].VoterOnly = true
	placed, err := Place(brokers, nil, 10, 2, 0)
	require.NoError(t, err)
	for _, list := range placed {
		require.ElementsMatch(t, ids(1, 3), list)
	}
	_, err = Place(brokers, nil, 1, 3, 0)
	require.ErrorIs(t, err, InvalidReplicas)
	require.Equal(t, BrokerID(2), brokers[1].ID, "the caller's slice must not be modified")
}

func TestReplicaPlacementSpreadsFailoverLoad(t *testing.T) {
	placed, err := Place(brokersInRacks("", "", "", "", "", ""), nil, 60, 3, 0)
	require.NoError(t, err)
	for dead := BrokerID(1); dead <= 6; dead++ {
		successors := make([]int, 6)
		for _, list := range placed {
			if list[0] == dead {
				successors[list[1]-1]++
			}
		}
		successors = slices.Delete(successors, int(dead-1), int(dead))
		require.LessOrEqual(t, maxMinusMin(successors), 2, "of %d: %v", dead, successors)
	}
}

func TestReplicaPlacementBeginsAtGivenBroker(t *testing.T) {
	for start := range 6 {
		placed, err := Place(brokersInRacks("", "", ""), nil, 1, 1, start)
		require.NoError(t, err)
		require.Equal(t, [][]BrokerID{{BrokerID(start%3 + 1)}}, placed)
	}
}

func TestReplicaPlacementUsesEveryRack(t *testing.T) {
	racks := []string{"a", "a", "b", "b", "c", "c"}
	for replicas := 1; replicas <= 6; replicas++ {
		placed, err := Place(brokersInRacks(racks...), nil, 24, replicas, 1)
		require.NoError(t, err)
		holds := make([]int, 6)
		for _, list := range placed {
			perRack := map[string]int{}
			for _, id := range list {
				perRack[racks[id-1]]++
				holds[id-1]++
			}
			require.Len(t, perRack, min(3, replicas), "%v", list)
			for rack, n := range perRack {
				require.LessOrEqual(t, n, (replicas+2)/3, "rack %s of %v", rack, list)
			}
		}
		require.LessOrEqual(t, maxMinusMin(holds), 1, "racks of one size: %v", holds)
	}
}

func TestReplicaPlacementTreatsBrokerWithoutRackAsSeparateRack(t *testing.T) {
	placed, err := Place(brokersInRacks("a", "a", "", ""), nil, 12, 3, 0)
	require.NoError(t, err)
	for _, list := range placed {
		require.False(t, slices.Contains(list, 1) && slices.Contains(list, 2), "%v", list)
	}
}

func TestReplicaPlacementPrefersActiveBrokersAsLeaders(t *testing.T) {
	brokers := brokersInRacks("", "", "", "")
	brokers[0].Fenced, brokers[2].Stopping = true, true
	placed, err := Place(brokers, nil, 8, 2, 0)
	require.NoError(t, err)
	for _, list := range placed {
		require.Contains(t, ids(2, 4), list[0])
	}
	for i := range brokers {
		brokers[i].Fenced = true
	}
	_, err = Place(brokers, nil, 8, 2, 0)
	require.NoError(t, err, "fenced brokers are used if no broker is active")
}

func TestReplicaPlacementDoesNotDependOnBrokerOrder(t *testing.T) {
	brokers := brokersInRacks("a", "b", "a", "b", "c")
	want, err := Place(brokers, nil, 11, 3, 4)
	require.NoError(t, err)
	slices.Reverse(brokers)
	got, err := Place(brokers, nil, 11, 3, 4)
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Equal(t, BrokerID(5), brokers[0].ID, "the caller's slice must not be modified")
}

func TestReplicaPlacementRejectsInvalidArguments(t *testing.T) {
	for _, in := range []struct{ brokers, partitions, replicas, start int }{
		{2, 1, 3, 0}, {0, 1, 1, 0}, {2, 1, 0, 0}, {2, 1, -1, 0}, {2, -1, 1, 0}, {2, 1, 1, -1},
	} {
		_, err := Place(brokersInRacks(make([]string, in.brokers)...), nil, in.partitions, in.replicas, in.start)
		require.ErrorIs(t, err, InvalidReplicas, "%+v", in)
	}
}
