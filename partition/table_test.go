package partition

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

var ridesTopicID = UUID{1}

// newThreeBrokerTable returns a table with the unfenced brokers 1, 2 and 3, whose epochs equal
// their IDs, and the topic "rides", created at offset 5 with two partitions and MinISR 2. Partition
// 0 has leader 1 and all brokers in the ISR. Partition 1 has leader 2, ISR {2} and ELR {3}.
func newThreeBrokerTable(t *testing.T) *Table {
	t.Helper()
	table := NewTable()
	for id := BrokerID(1); id <= 3; id++ {
		require.Equal(t, []bool{true}, table.Apply(log.Offset(id), []Record{RegisterBroker{Broker: Broker{ID: id}}}).Applied)
	}
	var unfence []Record
	for id := BrokerID(1); id <= 3; id++ {
		unfence = append(unfence, ChangeBroker{ID: id, Epoch: BrokerEpoch(id)})
	}
	table.Apply(4, unfence)
	require.Equal(t, []bool{true}, table.Apply(5, []Record{CreateTopic{
		Topic: Topic{
			ID:     ridesTopicID,
			Config: TopicConfig{Name: "rides", Partitions: 2, Replicas: 3, MinISR: 2},
			Partitions: []*State{
				{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 1},
				{Replicas: ids(2, 3, 1), ISR: ids(2), ELR: ids(3), Leader: 2},
			},
		},
		Members: []Member{{1, 1}, {2, 2}, {3, 3}},
	}}).Applied)
	return table
}

func TestMetadataTableAppliesRecords(t *testing.T) {
	first, second := ID{ridesTopicID, 0}, ID{ridesTopicID, 1}
	shrink := ChangePartition{ID: first, State: State{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 1}}
	elect := ChangePartition{
		ID: first, State: State{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
		Members: []Member{{2, 2}},
	}
	edited := func(r ChangePartition, edit func(*ChangePartition)) ChangePartition {
		edit(&r)
		return r
	}
	topic := func(edit func(*CreateTopic)) CreateTopic {
		r := CreateTopic{
			Topic: Topic{
				ID: UUID{2}, Config: TopicConfig{Name: "payments"},
				Partitions: []*State{{Replicas: ids(1, 2), ISR: ids(1), Leader: 1}},
			},
			Members: []Member{{1, 1}, {2, 2}},
		}
		edit(&r)
		return r
	}
	fence2 := ChangeBroker{ID: 2, Epoch: 2, Fenced: true}
	config := TopicConfig{Name: "rides", Partitions: 2, Replicas: 3, MinISR: 2}
	minISR := func(expect, value int) ChangeTopic {
		r := ChangeTopic{Topic: ridesTopicID, Expect: config, Config: config}
		r.Expect.MinISR, r.Config.MinISR = expect, value
		return r
	}
	alter := func(edit func(*ChangeTopic)) ChangeTopic {
		r := minISR(2, 2)
		edit(&r)
		return r
	}
	add := func(edit func(*AddPartitions)) AddPartitions {
		r := AddPartitions{
			Topic: ridesTopicID, Expect: 2, Partitions: []*State{{Replicas: ids(1, 2), ISR: ids(1), Leader: 1}},
			Members: []Member{{1, 1}, {2, 2}},
		}
		edit(&r)
		return r
	}
	tests := []struct {
		name string
		recs []Record
		want Changes
	}{{
		name: "a shrunk ISR",
		recs: []Record{shrink},
		want: Changes{Partitions: []ID{first}, Applied: []bool{true}},
	}, {
		name: "a duplicate change is applied once",
		recs: []Record{shrink, shrink},
		want: Changes{Partitions: []ID{first}, Applied: []bool{true, false}},
	}, {
		name: "a change based on a future state is skipped",
		recs: []Record{edited(shrink, func(r *ChangePartition) { r.State.PartitionEpoch = 2 })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "an election",
		recs: []Record{elect},
		want: Changes{Partitions: []ID{first}, Applied: []bool{true}},
	}, {
		name: "an election of another incarnation is skipped",
		recs: []Record{edited(elect, func(r *ChangePartition) { r.Members = []Member{{2, 1}} })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "an election of a broker fenced in the same entry is skipped",
		recs: []Record{fence2, elect},
		want: Changes{Brokers: ids(2), Applied: []bool{true, false}},
	}, {
		name: "an election whose leader is not in Members is skipped",
		recs: []Record{edited(elect, func(r *ChangePartition) { r.Members = nil })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a new leader in the old epoch is skipped",
		recs: []Record{edited(elect, func(r *ChangePartition) { r.State.Epoch = 0 })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a leader epoch that jumps is skipped",
		recs: []Record{edited(elect, func(r *ChangePartition) { r.State.Epoch = 2 })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a leader outside the ISR is skipped",
		recs: []Record{edited(elect, func(r *ChangePartition) { r.State.ISR = ids(3) })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "an unknown partition is skipped",
		recs: []Record{edited(shrink, func(r *ChangePartition) { r.ID.Partition = 2 }), edited(shrink, func(r *ChangePartition) { r.ID.Topic = UUID{9} })},
		want: Changes{Applied: []bool{false, false}},
	}, {
		name: "a change of broker status",
		recs: []Record{fence2},
		want: Changes{Brokers: ids(2), Applied: []bool{true}},
	}, {
		name: "an unchanged broker status is not reported",
		recs: []Record{ChangeBroker{ID: 2, Epoch: 2}},
		want: Changes{Applied: []bool{true}},
	}, {
		name: "the status of an old or unknown incarnation is skipped",
		recs: []Record{ChangeBroker{ID: 2, Epoch: 1, Fenced: true}, ChangeBroker{ID: 9, Epoch: 9}},
		want: Changes{Applied: []bool{false, false}},
	}, {
		name: "a registration leaves its partitions as they are",
		recs: []Record{RegisterBroker{Broker: Broker{ID: 1}}},
		want: Changes{Brokers: ids(1), Applied: []bool{true}},
	}, {
		name: "a registration changes the suspect partitions that have it in the ISR or ELR",
		recs: []Record{RegisterBroker{Broker: Broker{ID: 3}, Suspect: []ID{second, first, {ridesTopicID, 7}, {UUID{9}, 0}}}},
		want: Changes{Brokers: ids(3), Partitions: []ID{first, second}, Applied: []bool{true}},
	}, {
		name: "a registration ignores a suspect partition that has it in neither ISR nor ELR",
		recs: []Record{RegisterBroker{Broker: Broker{ID: 1}, Suspect: []ID{second}}},
		want: Changes{Brokers: ids(1), Applied: []bool{true}},
	}, {
		name: "one entry registers a broker once",
		recs: []Record{RegisterBroker{Broker: Broker{ID: 3}}, RegisterBroker{Broker: Broker{ID: 3, Addr: "x"}}},
		want: Changes{Brokers: ids(3), Applied: []bool{true, false}},
	}, {
		name: "a broker without an id is skipped",
		recs: []Record{RegisterBroker{}},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic",
		recs: []Record{topic(func(*CreateTopic) {})},
		want: Changes{Topics: []UUID{{2}}, Partitions: []ID{{UUID{2}, 0}}, Applied: []bool{true}},
	}, {
		name: "a topic whose name differs by case alone is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Topic.Config.Name = "RiDes" })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic whose id is taken is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Topic.ID = ridesTopicID })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic without a name or an id is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Topic.ID = UUID{} }), topic(func(r *CreateTopic) { r.Topic.Config.Name = "" })},
		want: Changes{Applied: []bool{false, false}},
	}, {
		name: "a topic on another incarnation is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Members[1].Epoch = 9 })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic on an unknown broker is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Topic.Partitions[0].Replicas = ids(1, 4) })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic whose leader is not in Members is skipped",
		recs: []Record{topic(func(r *CreateTopic) { r.Members = r.Members[1:] })},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a topic may have a fenced replica but not a fenced member of the ISR",
		recs: []Record{
			fence2, topic(func(r *CreateTopic) { r.Topic.Partitions[0].ISR = ids(1, 2) }), topic(func(*CreateTopic) {}),
		},
		want: Changes{
			Brokers: ids(2), Topics: []UUID{{2}}, Partitions: []ID{{UUID{2}, 0}}, Applied: []bool{true, false, true},
		},
	}, {
		name: "a topic with an impossible or a missing state is skipped",
		recs: []Record{
			topic(func(r *CreateTopic) { r.Topic.Partitions[0].Leader = 2 }),
			topic(func(r *CreateTopic) { r.Topic.Partitions[0] = nil }),
		},
		want: Changes{Applied: []bool{false, false}},
	}, {
		name: "a lowered MinISR touches every partition",
		recs: []Record{minISR(2, 1)},
		want: Changes{Topics: []UUID{ridesTopicID}, Partitions: []ID{first, second}, Applied: []bool{true}},
	}, {
		name: "a MinISR raised above the ISR of a partition is skipped",
		recs: []Record{minISR(2, 3)},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a MinISR based on another value is skipped",
		recs: []Record{minISR(3, 1), alter(func(r *ChangeTopic) { r.Topic, r.Config.MinISR = UUID{9}, 1 })},
		want: Changes{Applied: []bool{false, false}},
	}, {
		name: "a MinISR of zero is skipped",
		recs: []Record{minISR(2, 0)},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "a new retention changes only the topic",
		recs: []Record{alter(func(r *ChangeTopic) { r.Config.Retention = 5 })},
		want: Changes{Topics: []UUID{ridesTopicID}, Applied: []bool{true}},
	}, {
		name: "a configuration that is the same is skipped",
		recs: []Record{minISR(2, 2)},
		want: Changes{Applied: []bool{false}},
	}, {
		name: "another name, number of partitions or durability is skipped",
		recs: []Record{
			alter(func(r *ChangeTopic) { r.Config.Name = "other" }), alter(func(r *ChangeTopic) { r.Config.Partitions = 3 }),
			alter(func(r *ChangeTopic) { r.Config.Durability = Unsynced }),
		},
		want: Changes{Applied: []bool{false, false, false}},
	}, {
		name: "a deleted topic takes its partitions with it, once (KIP-516)",
		recs: []Record{DeleteTopic{ridesTopicID}, DeleteTopic{ridesTopicID}, shrink},
		want: Changes{Topics: []UUID{ridesTopicID}, Partitions: []ID{first, second}, Applied: []bool{true, false, false}},
	}, {
		name: "a topic recreated in one entry is unaffected by records for the old one (KIP-516)",
		recs: []Record{
			DeleteTopic{ridesTopicID}, topic(func(r *CreateTopic) { r.Topic.Config.Name = "Rides" }), shrink, DeleteTopic{ridesTopicID},
		},
		want: Changes{
			Topics: []UUID{ridesTopicID, {2}}, Partitions: []ID{first, second, {UUID{2}, 0}}, Applied: []bool{true, true, false, false},
		},
	}, {
		name: "more partitions",
		recs: []Record{add(func(*AddPartitions) {})},
		want: Changes{Topics: []UUID{ridesTopicID}, Partitions: []ID{{ridesTopicID, 2}}, Applied: []bool{true}},
	}, {
		name: "a duplicate AddPartitions is applied once",
		recs: []Record{add(func(*AddPartitions) {}), add(func(*AddPartitions) {})},
		want: Changes{Topics: []UUID{ridesTopicID}, Partitions: []ID{{ridesTopicID, 2}}, Applied: []bool{true, false}},
	}, {
		name: "AddPartitions without partitions, or with a bad topic, broker epoch or state is skipped",
		recs: []Record{
			add(func(r *AddPartitions) { r.Partitions = nil }), add(func(r *AddPartitions) { r.Topic = UUID{9} }),
			add(func(r *AddPartitions) { r.Members[1].Epoch = 9 }), add(func(r *AddPartitions) { r.Partitions[0].Leader = 2 }),
		},
		want: Changes{Applied: []bool{false, false, false, false}},
	}, {
		name: "a change of a partition that the same entry has created",
		recs: []Record{
			add(func(*AddPartitions) {}),
			ChangePartition{ID: ID{ridesTopicID, 2}, State: State{Replicas: ids(1, 2), ISR: ids(1), Leader: 1, PartitionEpoch: 1}},
		},
		want: Changes{Topics: []UUID{ridesTopicID}, Partitions: []ID{{ridesTopicID, 2}}, Applied: []bool{true, true}},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			table := newThreeBrokerTable(t)
			before, image := table.Hash(), table.Image(UUID{}, 0, nil)
			got := table.Apply(6, tt.recs)
			require.Equal(t, tt.want, got)
			require.Equal(t, log.Offset(6), table.Offset())
			restored, err := Restore(image)
			require.NoError(t, err)
			require.Equal(t, before, restored.Hash(), "Apply must not modify an earlier image")
			restored.Apply(6, tt.recs)
			require.Equal(t, table.Hash(), restored.Hash(), "an image plus the later records must give the same table")
			require.Equal(t, Changes{Applied: make([]bool, len(tt.recs))}, table.Apply(6, tt.recs), "an entry is applied only once")
		})
	}
}

func TestRegisterBrokerReplacesRegistration(t *testing.T) {
	table := newThreeBrokerTable(t)
	table.Apply(6, []Record{RegisterBroker{
		Broker:  Broker{ID: 1, Epoch: 99, Addr: "here", Rack: "r", Directory: UUID{7}, Incarnation: UUID{8}, Stopping: true},
		Suspect: []ID{{ridesTopicID, 0}},
	}})
	b, ok := table.Broker(1)
	require.True(t, ok)
	require.Equal(t, Broker{ID: 1, Epoch: 6, Addr: "here", Rack: "r", Directory: UUID{7}, Incarnation: UUID{8}, Fenced: true}, b)
	s, _ := table.Partition(ID{ridesTopicID, 0})
	require.Equal(t, State{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Epoch: 1, PartitionEpoch: 1}, *s, "the suspect leader is removed and no new one is elected")
}

func TestBrokerThatMayHaveLostRecordsLeavesELROnRegistration(t *testing.T) {
	table := newThreeBrokerTable(t)
	table.Apply(6, []Record{RegisterBroker{Broker: Broker{ID: 3}, Suspect: []ID{{ridesTopicID, 1}}}})
	s, _ := table.Partition(ID{ridesTopicID, 1})
	require.Equal(t, State{Replicas: ids(2, 3, 1), ISR: ids(2), LastKnownELR: ids(3), Leader: 2, PartitionEpoch: 1}, *s)
	table.Apply(7, []Record{RegisterBroker{Broker: Broker{ID: 2}, Suspect: []ID{{ridesTopicID, 1}}}})
	s, _ = table.Partition(ID{ridesTopicID, 1})
	require.Equal(t, State{Replicas: ids(2, 3, 1), LastKnownELR: ids(2, 3), Epoch: 1, PartitionEpoch: 2}, *s)
}

func TestChangeOfMinISRClearsTheELR(t *testing.T) {
	table := newThreeBrokerTable(t)
	topic, _ := table.TopicByID(ridesTopicID)
	lower := topic.Config
	lower.MinISR = 1
	table.Apply(6, []Record{ChangeTopic{Topic: ridesTopicID, Expect: topic.Config, Config: lower}})
	topic, _ = table.TopicByID(ridesTopicID)
	require.Equal(t, 1, topic.Config.MinISR)
	require.Equal(t, State{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 1, PartitionEpoch: 1}, *topic.Partitions[0])
	require.Equal(t, State{Replicas: ids(2, 3, 1), ISR: ids(2), Leader: 2, PartitionEpoch: 1}, *topic.Partitions[1])
}

func TestLoweringMinISRMovesELRToLastKnownELR(t *testing.T) {
	s := State{Replicas: ids(1, 2, 3), ELR: ids(2), LastKnownELR: ids(1)}
	require.Equal(t, State{Replicas: ids(1, 2, 3), LastKnownELR: ids(1, 2), PartitionEpoch: 1}, s.withMinISR(1))
}

func TestMetadataTableLooksUpBrokersTopicsAndPartitions(t *testing.T) {
	table := newThreeBrokerTable(t)
	table.Apply(6, []Record{CreateTopic{
		Topic: Topic{
			ID: UUID{5}, Config: TopicConfig{Name: "Alpha", MinISR: 2},
			Partitions: []*State{{Replicas: ids(3), ISR: ids(3), Leader: 3}},
		},
		Members: []Member{{3, 3}},
	}})
	var names []string
	for _, topic := range table.Topics() {
		names = append(names, topic.Config.Name)
	}
	require.Equal(t, []string{"Alpha", "rides"}, names)
	require.Equal(t, ids(1, 2, 3), []BrokerID{table.Brokers()[0].ID, table.Brokers()[1].ID, table.Brokers()[2].ID})
	require.Equal(t, []ID{{ridesTopicID, 0}, {ridesTopicID, 1}, {UUID{5}, 0}}, table.PartitionsOf(3))
	require.Equal(t, []ID{{ridesTopicID, 0}, {ridesTopicID, 1}}, table.PartitionsOf(1))
	require.Nil(t, table.PartitionsOf(4))
	require.Equal(t, 1, table.MinISR(ID{UUID{5}, 0}), "never more than the replicas")
	require.Equal(t, 2, table.MinISR(ID{ridesTopicID, 0}))
	require.Zero(t, table.MinISR(ID{ridesTopicID, 2}))

	_, ok := table.Topic("alpha")
	require.False(t, ok)
	like, ok := table.TopicLike("alpha")
	require.True(t, ok)
	require.Equal(t, "Alpha", like.Config.Name)
	_, ok = table.Partition(ID{ridesTopicID, -1})
	require.False(t, ok)
	_, ok = table.Broker(9)
	require.False(t, ok)
	_, ok = table.TopicByID(UUID{9})
	require.False(t, ok)

	var all []ID
	for id := range table.All() {
		all = append(all, id)
		if len(all) == 2 {
			break
		}
	}
	require.Equal(t, []ID{{UUID{5}, 0}, {ridesTopicID, 0}}, all)
}

func TestMetadataTableReturnsImmutableValues(t *testing.T) {
	table := newThreeBrokerTable(t)
	topic, _ := table.Topic("rides")
	state, _ := table.Partition(ID{ridesTopicID, 0})
	brokers := table.Brokers()
	old, partitions := *state, slices.Clone(topic.Partitions)
	table.Apply(6, []Record{
		ChangePartition{ID: ID{ridesTopicID, 0}, State: State{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 1}},
		ChangeBroker{ID: 1, Epoch: 1, Fenced: true},
	})
	require.Equal(t, old, *state)
	require.Equal(t, partitions, topic.Partitions)
	require.False(t, brokers[0].Fenced)
	now, _ := table.Partition(ID{ridesTopicID, 0})
	require.Equal(t, ids(1, 2), now.ISR)
}

func TestApplyDoesNotModifyRecords(t *testing.T) {
	table := newThreeBrokerTable(t)
	begin := &State{Replicas: ids(1, 2), ISR: ids(1, 2), Leader: 1}
	create := CreateTopic{
		Topic:   Topic{ID: UUID{2}, Config: TopicConfig{Name: "payments", MinISR: 1}, Partitions: []*State{begin}},
		Members: []Member{{1, 1}, {2, 2}},
	}
	shrink := ChangePartition{ID: ID{UUID{2}, 0}, State: State{Replicas: ids(1, 2), ISR: ids(1), Leader: 1, PartitionEpoch: 1}}
	require.Equal(t, []bool{true, true}, table.Apply(6, []Record{create, shrink}).Applied)
	require.Same(t, begin, create.Topic.Partitions[0])
	require.Equal(t, ids(1, 2), begin.ISR)
}

func TestRestoreRejectsInvalidMetadataImages(t *testing.T) {
	s := &State{Replicas: ids(1)}
	topic := func(id byte, name string, states ...*State) Topic {
		return Topic{ID: UUID{id}, Config: TopicConfig{Name: name}, Partitions: states}
	}
	tests := []struct {
		name string
		in   Image
	}{
		{"brokers out of order", Image{Brokers: []Broker{{ID: 2}, {ID: 1}}}},
		{"a broker twice", Image{Brokers: []Broker{{ID: 1}, {ID: 1}}}},
		{"a broker without an id", Image{Brokers: []Broker{{}}}},
		{"topics out of order", Image{Topics: []Topic{topic(1, "b"), topic(2, "a")}}},
		{"a topic id twice", Image{Topics: []Topic{topic(1, "a"), topic(1, "b")}}},
		{"names that differ only in case", Image{Topics: []Topic{topic(1, "A"), topic(2, "a")}}},
		{"a topic without a name", Image{Topics: []Topic{topic(1, "")}}},
		{"a missing state", Image{Topics: []Topic{topic(1, "a", s, nil)}}},
		{"an impossible state", Image{Topics: []Topic{topic(1, "a", s, &State{})}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Restore(tt.in)
			require.Error(t, err)
		})
	}
}
