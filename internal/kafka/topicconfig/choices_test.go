package topicconfig

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestLimitsWaitForHandlersUnlessTheyAreSet(t *testing.T) {
	const limits = "retention.ms=604800000 retention.bytes=268435456 delete.retention.ms=86400000"
	cl, all := Cluster{Brokers: 1, InMemory: true}, holds{age: true, size: true, tombstones: true}
	native := cl.stored(partition.Topic{Config: partition.TopicConfig{
		Name: "t", KeyHash: partition.XXHash64, Retention: 7 * 24 * time.Hour, RetentionBytes: 256 << 20, TombstoneRetention: 24 * time.Hour,
	}})
	earlier := cl.mustCreate(t, strings.Fields(limits)[:2]...)
	earlier.Config = earlier.Config.WithoutChoices()
	for name, tt := range map[string]struct {
		topic   partition.Topic
		change  func(partition.Topic, []Op) (partition.Topic, error)
		configs string
		want    holds
	}{
		"created with them":                   {cl.mustCreate(t, strings.Fields(limits)...), cl.Alter, "", holds{}},
		"set":                                 {cl.mustCreate(t), cl.Alter, limits, holds{}},
		"another config":                      {cl.mustCreate(t), cl.Alter, "flush.ms=5", all},
		"another config after a choice":       {native, cl.Alter, "flush.ms=5", holds{}},
		"deleted":                             {native, cl.Alter, "retention.ms retention.bytes delete.retention.ms", all},
		"omitted in a replacement":            {native, cl.replaceAll, "flush.ms=5", all},
		"another config of an earlier topic":  {earlier, cl.Alter, "flush.ms=5", all},
		"repeated for an earlier topic":       {earlier, cl.replaceAll, strings.Join(cl.copied(earlier), " ") + " flush.ms=5", all},
		"set again for an earlier topic":      {earlier, cl.Alter, limits, holds{}},
		"one is set again for an earlier one": {earlier, cl.Alter, "retention.ms=604800000", holds{size: true, tombstones: true}},
	} {
		next, err := tt.change(tt.topic, opsOf(strings.Fields(tt.configs)...))
		require.NoError(t, err, name)
		require.Equal(t, tt.want, cl.holdsOf(next.Config), name)
		require.Equal(t, tt.topic.Config.Defaults.KeyHash, next.Config.Defaults.KeyHash, name)
	}
	require.ElementsMatch(t, strings.Fields(limits), cl.copied(native), "a copy gets the choices")
}

func (cl Cluster) replaceAll(t partition.Topic, ops []Op) (partition.Topic, error) {
	return cl.Replace(t, ops)
}
