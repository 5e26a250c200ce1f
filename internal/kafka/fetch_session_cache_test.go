package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A session that is at work keeps its slot, unless a larger one needs it.
func TestSlots(t *testing.T) {
	begun := time.Now()
	at := func(minutes int) time.Time { return begun.Add(time.Duration(minutes) * time.Minute) }
	var s slots
	all := make([]*slot, maxSessions)
	for i := range all {
		all[i] = &slot{size: 10 + i%100}
		lost, ok := s.open(all[i], at(0))
		require.True(t, ok)
		require.Nil(t, lost)
	}
	open := func(size, minutes int) (*slot, bool) { return s.open(&slot{size: size}, at(minutes)) }
	_, ok := open(5000, 1)
	require.False(t, ok, "all are young")
	for i, k := range all {
		if i != 77 {
			require.True(t, s.use(k, k.size, at(3)))
		}
	}
	lost, ok := open(1, 3)
	require.True(t, ok)
	require.Same(t, all[77], lost, "it has been unused for three minutes")
	require.False(t, s.use(all[77], 1, at(3)))
	_, ok = open(10, 4)
	require.False(t, ok, "none of those that are not young is smaller")
	lost, ok = open(11, 4)
	require.True(t, ok)
	require.Equal(t, 10, lost.size)

	_, ok = open(maxKept, 4)
	require.False(t, ok, "one slot less is not enough")
	require.True(t, s.use(all[99], maxKept/2, at(4)))
	require.False(t, s.use(all[98], maxKept/2, at(4)), "too many partitions")
	s.close(all[98])
	sum := 0
	for k := range s.all {
		sum += k.size
	}
	require.Equal(t, sum, s.size)
	require.Len(t, s.all, maxSessions-1)
}

// What a session keeps counts, so that a client cannot take memory without end.
func TestSizeOfFetchSession(t *testing.T) {
	s := fetchSession{topics: make(map[string]*keptTopic)}
	named := func(topic string, ns ...int32) kmsg.FetchRequestTopic {
		x := kmsg.FetchRequestTopic{Topic: topic}
		for _, n := range ns {
			x.Partitions = append(x.Partitions, kmsg.FetchRequestTopicPartition{Partition: n})
		}
		return x
	}
	s.name([]kmsg.FetchRequestTopic{named("a", 1, 2, 1), named("b", 3), named("none")})
	s.name([]kmsg.FetchRequestTopic{named("a", 2, 3)})
	require.Equal(t, 4, s.size)
	require.Len(t, s.topics, 2)
	require.Len(t, s.due, 4)
	s.forget([]kmsg.FetchRequestForgottenTopic{{Topic: "a", Partitions: []int32{1, 2, 7}}, {Topic: "b", Partitions: []int32{3, 3}}, {Topic: "c", Partitions: []int32{1}}})
	require.Equal(t, 1, s.size)
	require.Len(t, s.topics, 1)
}
