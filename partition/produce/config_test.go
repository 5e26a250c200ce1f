package produce

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A forgotten unit, such as 30 for 30 seconds, must be rejected. Otherwise a program would notice
// it only when records are lost.
func TestNewRejectsInvalidConfigs(t *testing.T) {
	for _, tt := range []struct {
		cfg  Config
		text string
	}{
		{Config{Acks: 9}, "Acks has no level 9"},
		{Config{Acks: -1}, "Acks has no level -1"},
		{Config{Linger: -1}, "Linger is -1ns; it must be 1µs or more, or zero"},
		{Config{Linger: 5}, "Linger is 5ns; it must be 1µs or more, or zero"},
		{Config{DeliveryTimeout: 30}, "DeliveryTimeout is 30ns; it must be 1ms or more"},
		{Config{DeliveryTimeout: -time.Hour}, "DeliveryTimeout is -1h0m0s; it must be 1ms or more"},
		{Config{AttemptTimeout: 15}, "AttemptTimeout is 15ns; it must be 1ms or more"},
		{Config{BatchBytes: -1}, "BatchBytes is -1; it must be 1 or more"},
		{Config{BufferBytes: 32}, "BufferBytes is 32; it must be 256 or more"},
		{Config{BufferBytes: -1}, "BufferBytes is -1; it must be 256 or more"},
	} {
		_, err := New(tt.cfg, asCluster(newFakeCluster()))
		require.EqualError(t, err, "bad ProducerConfig: "+tt.text)
	}
	_, err := New(Config{Linger: -1, BatchBytes: -1, Acks: 9, Compression: 5}, asCluster(newFakeCluster()))
	for _, name := range []string{"Linger", "BatchBytes", "Acks", "Compression", "codec 5"} {
		require.ErrorContains(t, err, name, "all at once")
	}
	require.ErrorIs(t, err, partition.Unsupported)
}

func TestNewAcceptsValidConfigs(t *testing.T) {
	for _, cfg := range []Config{
		{},
		{Linger: time.Microsecond, DeliveryTimeout: time.Millisecond, AttemptTimeout: time.Millisecond, BatchBytes: 1, BufferBytes: 256},
		{DeliveryTimeout: 1<<63 - 1, Acks: partition.AcksNone, Compression: log.Zstd},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := startProducer(t, cfg, newFakeCluster())
			_, err := p.SendSync(t.Context(), newRecord("a"))
			require.NoError(t, err, "%+v", cfg)
		})
	}
}

// The first record without a key goes to the partition that Config.First selects, and later batches
// rotate from there.
func TestInitialStickyPartitionIsConfigurable(t *testing.T) {
	for _, tt := range []struct {
		first uint32
		want  []partition.PartitionID
	}{
		{0, []partition.PartitionID{0, 1, 2, 0}},
		{1, []partition.PartitionID{1, 2, 0, 1}},
		{5, []partition.PartitionID{2, 0, 1, 2}},
		{1<<32 - 1, []partition.PartitionID{0, 1, 2, 0}},
	} {
		f := newFakeCluster()
		f.partitions = 3
		p := startProducer(t, Config{First: tt.first}, f)
		var got []partition.PartitionID
		for range tt.want {
			meta, err := p.SendSync(t.Context(), newRecord("a"))
			require.NoError(t, err)
			got = append(got, meta.Partition)
		}
		require.Equal(t, tt.want, got)
	}
}
