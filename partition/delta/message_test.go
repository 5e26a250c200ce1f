package delta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
)

func samplePoll() Poll {
	req := partition.MetadataRequest{After: 5, Controller: 1, MaxWaitMs: 900, Cluster: partition.UUID{9}}
	return Poll{MetadataRequest: req, Version: Version{Lineage: 6, Scope: 7}, Release: 10}
}

func sampleTopic(id byte, name string) partition.Topic {
	cfg := partition.TopicConfig{Name: name, Partitions: 1, Replicas: 3, MinISR: 2, KeyHash: partition.XXHash64}.WithoutChoices()
	return partition.Topic{ID: partition.UUID{id}, Config: cfg, Partitions: newStates(1)}
}

func hiddenTopics(id byte) HiddenTopics {
	h := make(HiddenTopics)
	h.Add(partition.UUID{id})
	return h
}

func sampleCompleteUpdate() Update {
	image := partition.Image{
		Cluster: partition.UUID{9},
		Offset:  5,
		Brokers: []partition.Broker{{ID: 1, Addr: "a"}},
		Topics:  []partition.Topic{sampleTopic(1, "fares"), sampleTopic(2, "rides")},
	}
	return Update{Image: image, Version: Version{Lineage: 6, Scope: 7}, Hidden: hiddenTopics(4)}
}

// samplePartialUpdate applies to the result of sampleCompleteUpdate.
func samplePartialUpdate() Update {
	u := sampleCompleteUpdate()
	u.Image.Offset = 8
	u.Image.Topics = []partition.Topic{sampleTopic(3, "mail")}
	u.Hidden = hiddenTopics(5)
	u.Partial = true
	u.After = 5
	u.States = []PartitionState{{partition.ID{Topic: partition.UUID{1}}, newStates(1)[0]}}
	u.Deleted = []partition.UUID{{2}}
	u.DeletedHidden = hiddenTopics(4)
	return u
}

func TestMessagesStayCompatible(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/messages.txt",
		wiretest.Of("Poll", samplePoll()),
		wiretest.Of("CompleteUpdate", sampleCompleteUpdate()),
		wiretest.Of("PartialUpdate", samplePartialUpdate()))

	require.Equal(t, samplePoll(), must(wire.Decode[Poll](encoded(new(samplePoll())))))
	for _, u := range []Update{sampleCompleteUpdate(), samplePartialUpdate()} {
		require.Equal(t, u, must(wire.Decode[Update](encoded(&u))))
	}
}

func TestPlainMessagesOfTheKafkaAdapterAreCompatible(t *testing.T) {
	poll := samplePoll()
	require.Equal(t, poll.MetadataRequest, must(wire.Decode[partition.MetadataRequest](encoded(&poll))))
	require.Equal(t, Poll{MetadataRequest: poll.MetadataRequest}, must(wire.Decode[Poll](encoded(&poll.MetadataRequest))))
	for _, image := range []partition.Image{{}, {Level: 3}, sampleCompleteUpdate().Image} {
		require.Equal(t, encoded(&image), encoded(&Update{Image: image}))
		require.Equal(t, Update{Image: image}, must(wire.Decode[Update](encoded(&image))))
	}
}

func TestViewRejectsUpdateThatDoesNotFit(t *testing.T) {
	view := must(NewView().Apply(sampleCompleteUpdate()))
	require.Len(t, must(view.Apply(samplePartialUpdate())).Topics(), 2)
	for name, change := range map[string]func(*Update){
		"other cluster":     func(u *Update) { u.Image.Cluster[0]++ },
		"other offset":      func(u *Update) { u.After++ },
		"other scope":       func(u *Update) { u.Version.Scope++ },
		"unknown deletion":  func(u *Update) { u.Deleted[0][0] = 77 },
		"name in use":       func(u *Update) { u.Image.Topics[0].Config.Name = "fares" },
		"ID in use":         func(u *Update) { u.Image.Topics[0].ID[0] = 1 },
		"invalid topic":     func(u *Update) { u.Image.Topics[0].Partitions[0].Replicas = nil },
		"unknown topic":     func(u *Update) { u.States[0].ID.Topic[0] = 77 },
		"unknown partition": func(u *Update) { u.States[0].ID.Partition = 1 },
		"invalid state":     func(u *Update) { u.States[0].State.Replicas = nil },
	} {
		u := samplePartialUpdate()
		change(&u)
		_, err := view.Apply(u)
		require.ErrorContains(t, err, "impossible metadata", name)
	}
}

func FuzzDecodePoll(f *testing.F) {
	f.Add(encoded(new(samplePoll())))
	f.Fuzz(func(t *testing.T, b []byte) {
		if poll, err := wire.Decode[Poll](b); err == nil {
			require.Equal(t, poll, must(wire.Decode[Poll](encoded(&poll))))
		}
	})
}

func FuzzDecodeUpdate(f *testing.F) {
	f.Add(encoded(new(sampleCompleteUpdate())))
	f.Add(encoded(new(samplePartialUpdate())))
	f.Add(encoded(new(sampleCompleteUpdate().Image)))
	view := must(NewView().Apply(sampleCompleteUpdate()))
	before := contentOf(view)
	f.Fuzz(func(t *testing.T, b []byte) {
		u, err := wire.Decode[Update](b)
		if err != nil {
			return
		}
		again := encoded(&u)
		require.Equal(t, again, encoded(new(must(wire.Decode[Update](again)))))
		next, err := view.Apply(u)
		require.Equal(t, before, contentOf(view))
		if err != nil {
			return
		}
		for _, topic := range next.Topics() {
			require.Equal(t, topic, found(next.TopicByID(topic.ID)))
			require.Equal(t, topic, found(next.Topic(topic.Config.Name)))
		}
	})
}

func found(topic partition.Topic, _ bool) partition.Topic { return topic }
