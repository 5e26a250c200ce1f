package limits

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestResolveScalesDefaultsWithMemory(t *testing.T) {
	require.Equal(t, Amounts{43_690, 16_384, 8192, 262_144, 16_384, 32_768, 32 << 20}, Resolve(Amounts{}, 1<<30))
	require.Equal(t, Resolve(Amounts{}, minMemory), Resolve(Amounts{}, 1))
	require.EqualValues(t, 500_000, Resolve(Amounts{}, 1<<40)[Partitions])
	require.Equal(t, Amounts{1, Unlimited, 3, 4, 5, 32_768, 6}, Resolve(Amounts{1, -1, 3, 4, 5, 0, 6}, 1<<30))
	require.EqualValues(t, int64(Unlimited), Resolve(Amounts{TransactionalIDs: -1}, 1<<30)[Transactions])
}

func TestMeterAgreesWithModel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := NewMeter(Amounts{Offsets: 80}, func(Kind, int64) {})
	accounts, held := []Account{m.NewAccount(), m.NewAccount(), m.NewAccount()}, make([]int64, 3)
	for range 2000 {
		i, n, p := random.IntN(3), random.Int64N(50), Priority(random.IntN(3))
		switch growth := n - 10; {
		case random.IntN(2) == 0:
			accounts[i].Set(Amounts{Offsets: n})
			held[i] = n
		case growth > 0 && held[0]+held[1]+held[2]+growth > []int64{80, 90, 100}[p]:
			require.Equal(t, partition.TooManyOffsets, accounts[i].Reserve(Amounts{Offsets: growth}, p))
		default:
			require.Equal(t, partition.OK, accounts[i].Reserve(Amounts{Offsets: growth}, p))
			held[i] += max(growth, 0)
		}
		require.Equal(t, Status{"offsets", held[0] + held[1] + held[2], 80}, m.Statuses(0)[Offsets])
	}
}

func TestMeterShareFollowsLeadership(t *testing.T) {
	m := NewMeter(Amounts{Partitions: 90, Groups: 90, Members: Unlimited}, nil)
	for _, tt := range []struct{ led, hosted, want int }{{0, 0, 90}, {6, 6, 90}, {3, 6, 45}, {1, 6, 30}} {
		m.SetShare(tt.led, tt.hosted)
		require.Equal(t, []Status{{"partitions", 0, 90}, {"groups", 0, int64(tt.want)}, {"members", 0, -1}}, m.Statuses(0)[:3])
	}
}

func TestLoadCountsReplicasMetadataAndConfigs(t *testing.T) {
	topic := partition.Topic{KafkaConfigs: strings.Repeat("x", 16<<10)}
	for range 32 {
		topic.Partitions = append(topic.Partitions, &partition.State{Replicas: []partition.BrokerID{1}})
	}
	load := LoadOf(topic)
	require.EqualValues(t, 32+2, load.Used(1))
	require.EqualValues(t, 2+2, load.Used(2))
	require.Empty(t, load.Check(1, 68, "a", load))
	require.Equal(t, "broker 1 would count 68 partitions, and its MaxPartitions is 67", load.Check(1, 67, "a", load))
	require.Empty(t, load.Check(1, 67, "a.dead", load))
	require.Empty(t, load.Check(1, 1, "a", Load{}))
}

func TestCodesNameTheirSettings(t *testing.T) {
	for k := range kindCount {
		require.ErrorContains(t, kinds[k].code, k.Setting())
		require.ErrorIs(t, kinds[k].code, partition.LimitExceeded)
		require.False(t, kinds[k].code.Retriable() || kinds[k].code.OutcomeUnknown())
	}
}
