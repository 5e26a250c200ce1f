package topics

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestInventoryFindsLeftovers(t *testing.T) {
	wait, forward := WaitTopic("g", "a"), ForwardTopic("g", "a")
	shared, forwarded := []string{WaitTopic("g", "g.again"), "g.again", "g.dead"}, []string{WaitTopic("g", forward), forward}
	inventory := func(applications ...string) Inventory {
		var all []partition.Topic
		for _, name := range append(append([]string{wait, WaitTopic(strings.Repeat("g", 240), "a")}, shared...), forwarded...) {
			all = append(all, partition.Topic{Config: partition.TopicConfig{Name: name, MaxBatchBytes: HandlerBatchBytes}})
		}
		for _, name := range applications {
			all = append(all, partition.Topic{Config: partition.TopicConfig{Name: name}})
		}
		return NewInventory(all)
	}
	names := func(found []Leftover) (all [][]string) {
		for _, l := range found {
			all = append(all, l.Names())
		}
		return all
	}
	require.Equal(t, []string{"g"}, inventory("players.dead", "players.again", "shop.outbox-receipts").Groups())
	require.Empty(t, inventory("a").OfDeletedSources("g", nil))
	require.Equal(t, [][]string{forwarded, {wait}}, names(inventory("b").OfDeletedSources("g", []string{"b", forward})))
	require.Equal(t, [][]string{shared, forwarded, {wait}}, names(inventory("a").OfDeletedGroup("g")))
	require.Empty(t, inventory("a").OfStoppedGroup("g", []string{"a", "g.again"}))
	require.Equal(t, [][]string{forwarded, {wait}, shared}, names(inventory("b").OfStoppedGroup("g", []string{"g.again", forward})))
}

func TestInventoryOmitsTopicsWhoseGroupNameMayBeShortened(t *testing.T) {
	long := strings.Repeat("g", maxNameBytes-len(deadLetterSuffix))
	for name, want := range map[string][]string{
		WaitTopic(long, "a"):  nil,
		ControlTopic(long):    nil,
		CronTopic(long):       nil,
		DeadLetterTopic(long): {long},
		ControlTopic("g"):     {"g"},
		CronTopic("g"):        {"g"},
	} {
		topic := partition.Topic{Config: partition.TopicConfig{Name: name, MaxBatchBytes: HandlerBatchBytes}}
		require.Equal(t, want, NewInventory([]partition.Topic{topic}).Groups(), name)
	}
}

func TestSignatureIsStableAndBoundToTheName(t *testing.T) {
	c := Sign(partition.TopicConfig{Name: "123456789"}) // the check value of CRC-32 is 0xCBF43926
	require.EqualValues(t, 64<<20+0x43927, c.SegmentBytes)
	require.True(t, isSigned(c.WithDefaults(3, false)))
	c.Name = "other"
	require.False(t, isSigned(c))
}
