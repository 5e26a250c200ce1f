package groups

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// createWith creates a topic that has the records.
func (s *leftoverService) createWith(cfg samsa.TopicConfig, recs ...samsa.Record) {
	require.NoError(s.t, s.CreateTopic(s.t.Context(), cfg))
	p, err := s.NewProducer(samsa.ProducerConfig{})
	require.NoError(s.t, err)
	defer p.Close()
	for i := range recs {
		recs[i].Topic = cfg.Name
	}
	_, err = p.SendAll(s.t.Context(), recs)
	require.NoError(s.t, err)
}

func (s *leftoverService) isOccupied(name string) bool {
	router := unexported.Router(s.Client)
	topic, err := router.Find(s.t.Context(), name)
	require.NoError(s.t, err)
	occupied, err := leftover.Occupied(s.t.Context(), router, topics.Leftover{Topics: []partition.Topic{topic}})
	require.NoError(s.t, err)
	return occupied == name
}

func TestOccupiedIgnoresAppliedJobCommands(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		name := topics.JobCommandTopic("orders")
		s.createWith(samsa.TopicConfig{Name: name}, samsa.Record{Value: []byte("a")}, samsa.Record{Value: []byte("b")})
		for _, applied := range []samsa.Offset{1, 2, 3} {
			commit := samsa.Position{Topic: name, Offset: applied, Epoch: -1}
			require.NoError(t, s.Group(topics.SchedulerGroup("orders")).Commit(t.Context(), commit))
			require.Equal(t, applied < 2, s.isOccupied(name), "%d commands are applied", applied)
		}
	})
}

func TestOccupiedIgnoresDeletedJobCommandsWithoutACommit(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		name := topics.JobCommandTopic("orders")
		s.createWith(samsa.TopicConfig{Name: name}, samsa.Record{Value: []byte("a")})
		_, err := s.Topic(name).Partition(0).DeleteBefore(t.Context(), 1)
		require.NoError(t, err)
		require.False(t, s.isOccupied(name))
	})
}

func TestOccupiedTracksAtMostAThousandKeys(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		for _, keys := range []int{1000, 1001} {
			var recs []samsa.Record
			for _, value := range [][]byte{[]byte("v"), nil} {
				for key := range keys {
					recs = append(recs, samsa.Record{Key: []byte(strconv.Itoa(key)), Value: value})
				}
			}
			name := "keys-" + strconv.Itoa(keys)
			s.createWith(samsa.TopicConfig{Name: name, Compact: true}, recs...)
			require.Equal(t, keys > 1000, s.isOccupied(name), name)
		}
	})
}
