package delta

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

var (
	allBrokers = []partition.BrokerID{1, 2, 3}
	tenants    = []string{"a", "b", "c"}
)

// A modelLog is the metadata log of a cluster, with a generator of random entries.
type modelLog struct {
	rng     *rand.Rand
	cluster partition.UUID
	base    []byte // the snapshot that precedes the entries
	entries [][]partition.Record
	table   *partition.Table            // after all entries
	names   map[partition.UUID][]string // that each topic ID has ever had
	deleted []partition.UUID
}

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

func randomID(rng *rand.Rand) (id partition.UUID) {
	binary.BigEndian.PutUint64(id[:], rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], rng.Uint64())
	return id
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newModelLog returns a log that starts with a recovery from a lost quorum, so that it has waivers.
func newModelLog(rng *rand.Rand) *modelLog {
	l := &modelLog{rng: rng, cluster: randomID(rng), table: partition.NewTable(), names: map[partition.UUID][]string{}}
	for _, id := range allBrokers {
		l.register(id, randomID(rng))
	}
	for range 6 {
		l.append(l.createTopic(randomID(rng)))
	}
	states := make(map[partition.ID]partition.State)
	for id, s := range l.table.All() {
		states[id] = *s
	}
	l.table.Recover(l.table.Offset()+1, l.table.Brokers(), states)
	l.base = l.table.Snapshot()
	l.entries = nil
	return l
}

// fork returns a copy of the cluster, which keeps its ID.
func (l *modelLog) fork() *modelLog {
	fork := *l
	fork.entries = slices.Clone(l.entries)
	fork.deleted = slices.Clone(l.deleted)
	fork.table = must(partition.DecodeSnapshot(l.table.Snapshot()))
	return &fork
}

func (l *modelLog) append(records ...partition.Record) {
	l.table.Apply(l.table.Offset()+1, records)
	l.entries = append(l.entries, records)
}

// entryAfter returns the records that follow an offset.
func (l *modelLog) entryAfter(offset log.Offset) []partition.Record {
	return l.entries[len(l.entries)-int(l.table.Offset()-offset)]
}

func (l *modelLog) register(id partition.BrokerID, incarnation partition.UUID) {
	l.append(partition.RegisterBroker{Broker: partition.Broker{ID: id, Addr: fmt.Sprint(l.rng.Int()), Incarnation: incarnation}})
	b, _ := l.table.Broker(id)
	l.append(partition.ChangeBroker{ID: id, Epoch: b.Epoch})
}

func (l *modelLog) members() (members []partition.Member) {
	for _, b := range l.table.Brokers() {
		members = append(members, partition.Member{ID: b.ID, Epoch: b.Epoch})
	}
	return members
}

func newStates(n int) []*partition.State {
	return slices.Repeat([]*partition.State{{Replicas: allBrokers, ISR: allBrokers, Leader: 1}}, n)
}

func (l *modelLog) createTopic(id partition.UUID) partition.CreateTopic {
	cfg := partition.TopicConfig{
		Name:       fmt.Sprint(pick(l.rng, tenants), "-", l.rng.IntN(4)),
		Partitions: 1 + l.rng.IntN(3),
		Replicas:   3,
		MinISR:     2,
		Compact:    l.rng.IntN(2) == 0,
		KeyHash:    partition.XXHash64,
	}
	l.names[id] = append(l.names[id], cfg.Name)
	return partition.CreateTopic{Topic: partition.Topic{ID: id, Config: cfg, Partitions: newStates(cfg.Partitions)}, Members: l.members()}
}

func (l *modelLog) appendRandomEntry() {
	records := make([]partition.Record, 1+l.rng.IntN(3))
	for i := range records {
		records[i] = l.randomRecord()
	}
	l.append(records...)
}

// randomRecord returns a record whose preconditions usually hold.
func (l *modelLog) randomRecord() partition.Record {
	topics := l.table.Topics()
	if len(topics) == 0 {
		return l.createTopic(randomID(l.rng))
	}
	topic := pick(l.rng, topics)
	id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(l.rng.IntN(len(topic.Partitions)))}
	state := *topic.Partitions[id.Partition]
	switch n := l.rng.IntN(100); {
	case n < 16:
		return l.createTopic(randomID(l.rng))
	case n < 24:
		restored := randomID(l.rng)
		if len(l.deleted) > 0 && l.rng.IntN(2) == 0 {
			restored = l.deleted[len(l.deleted)-1]
		}
		return partition.RestoreTopic{CreateTopic: l.createTopic(restored), Mark: "mark"}
	case n < 27:
		return partition.FinishRestore{Mark: "mark"}
	case n < 39:
		l.deleted = append(l.deleted, topic.ID)
		return partition.DeleteTopic{Topic: topic.ID}
	case n < 46:
		cfg := topic.Config
		cfg.MinISR = 1 + l.rng.IntN(2)
		cfg.RetentionBytes++
		return partition.ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: cfg}
	case n < 50:
		return partition.AddPartitions{Topic: topic.ID, Expect: len(topic.Partitions), Partitions: newStates(1), Members: l.members()}
	case n < 58:
		return partition.PinLeader{ID: id, Leader: pick(l.rng, []partition.BrokerID{state.Leader, state.Leader, partition.NoBroker})}
	case n < 63:
		return partition.SetPlacement{ID: id, Placement: partition.Placement{Explicit: l.rng.IntN(2) == 0, Home: allBrokers}}
	case n < 64:
		return partition.SetVoterPlacement{Placement: partition.VoterPlacement{Home: allBrokers}}
	case n < 66:
		phase := pick(l.rng, []partition.ResizePhase{partition.ResizeRunning, partition.ResizeDone})
		return partition.SetResize{Resize: partition.Resize{Version: l.table.Resize().Version + 1, Phase: phase, Brokers: allBrokers}}
	case n < 67:
		return partition.SetLevel{Level: min(l.table.Level()+1, partition.NewestLevel)}
	case n < 77:
		return changeACLs(l.randomACLChange())
	}
	state.PartitionEpoch++
	state.Epoch++
	state.Leader = pick(l.rng, allBrokers)
	state.ISR = pick(l.rng, [][]partition.BrokerID{allBrokers, {state.Leader}})
	state.Replicas = pick(l.rng, [][]partition.BrokerID{allBrokers, allBrokers, {3, 2, 1}})
	return partition.ChangePartition{ID: id, State: state, Members: l.members()}
}

func (l *modelLog) randomACLChange() acl.Change {
	user := acl.User(pick(l.rng, tenants))
	switch n := l.rng.IntN(12); {
	case n < 3:
		return acl.Change{Enforce: new(n > 0)}
	case n == 3:
		return acl.Change{AddSuperUsers: []string{user}}
	case n == 4:
		return acl.Change{RemoveSuperUsers: []string{user}}
	case n < 7:
		if entries := l.table.ACLs().Entries(); len(entries) > 0 {
			return acl.Change{Delete: []acl.Entry{pick(l.rng, entries)}}
		}
	}
	e := grant(pick(l.rng, []string{user, user, acl.AnyUser}), pick(l.rng, tenants))
	e.Host = pick(l.rng, []string{acl.Wildcard, acl.Wildcard, "10.0.0.1"})
	e.Operation = pick(l.rng, []acl.Operation{acl.Describe, acl.Read})
	e.Deny = l.rng.IntN(5) == 0
	return acl.Change{Create: []acl.Entry{e}}
}

func grant(principal, prefix string) acl.Entry {
	resource := acl.Resource{Type: acl.Topic, Name: prefix}
	return acl.Entry{Principal: principal, Host: acl.Wildcard, Resource: resource, Prefixed: true, Operation: acl.Describe}
}

func changeACLs(change acl.Change) partition.Record {
	var w wire.Writer
	change.Layout(w.Codec())
	return partition.ChangeACLs{Change: w.Bytes()}
}
