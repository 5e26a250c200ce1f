package limits

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestMeterAllowsACommitOfExactlyTheLimit(t *testing.T) {
	a := NewMeter(Amounts{CommitBytes: 10}, func(Kind, int64) {}).NewAccount()
	require.Equal(t, partition.OK, a.Reserve(Amounts{CommitBytes: 10}, Ordinary))
	require.Equal(t, partition.CommitTooLarge, a.Reserve(Amounts{CommitBytes: 11}, Ordinary))
}

func TestNilMeterHasNoLimits(t *testing.T) {
	var m *Meter
	require.False(t, m.Reached(Groups))
	require.Equal(t, partition.OK, new(m.NewAccount()).Reserve(Amounts{Groups: 1}, Ordinary))
}

func TestAddEvenlyChargesAllBrokersForMetadata(t *testing.T) {
	var l Load
	l.AddEvenly(32, 1, []partition.BrokerID{1, 2})
	require.Equal(t, []int64{17, 17, 2}, []int64{l.Used(1), l.Used(2), l.Used(3)})
}
