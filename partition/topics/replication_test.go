package topics

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// replicated returns a configuration for each pair of Replicas and MinISR.
func replicated(pairs ...[2]int) (all []partition.TopicConfig) {
	for _, p := range pairs {
		all = append(all, partition.TopicConfig{Name: "t", Replicas: p[0], MinISR: p[1]})
	}
	return all
}

func TestWithReplicationOf(t *testing.T) {
	for name, c := range map[string]struct {
		sources [][2]int
		want    [2]int // 0 is the default
	}{
		"no source":            {},
		"two instances":        {[][2]int{{2, 1}}, [2]int{0, 1}},
		"the highest":          {[][2]int{{2, 1}, {2, 2}}, [2]int{}},
		"all replicas":         {[][2]int{{3, 3}}, [2]int{3, 3}},
		"more replicas":        {[][2]int{{5, 2}, {4, 3}}, [2]int{5, 3}},
		"unreadable in Kafka":  {[][2]int{{3, 0}, {3, 1}}, [2]int{}},
		"unreachable in Kafka": {[][2]int{{1, 3}}, [2]int{0, 1}},
	} {
		sources := replicated(c.sources...)
		got := WithReplicationOf(partition.TopicConfig{Name: "t"}, sources)
		require.Equal(t, c.want, [2]int{got.Replicas, got.MinISR}, name)
		_, found := FindMismatch(got.WithDefaults(5, false), sources)
		require.False(t, found, name)
	}
}

func TestFindMismatch(t *testing.T) {
	for _, c := range []struct {
		topic, source [2]int
		remedy        string
	}{
		{[2]int{2, 2}, [2]int{2, 1}, "Run `samsa topic alter t -min-isr 1`."},
		{[2]int{3, 1}, [2]int{3, 2}, "Run `samsa topic alter t -min-isr 2`."},
		{[2]int{3, 2}, [2]int{5, 3}, "Give t 5 replicas with `samsa partition reassign`, then run `samsa topic alter t -min-isr 3`."},
		{[2]int{3, 2}, [2]int{1, 1}, ""},
		{[2]int{3, 0}, [2]int{3, 2}, ""},
		{[2]int{3, 2}, [2]int{3, 0}, ""},
	} {
		m, found := FindMismatch(replicated(c.topic)[0], replicated(c.source))
		require.Equal(t, c.remedy != "", found, c)
		if found {
			require.Equal(t, c.remedy, m.Remedy())
		}
	}
}
