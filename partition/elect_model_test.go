package partition

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
)

// An electionModel simulates one partition, with each replica's log reduced to its end offset, and
// with a controller and a leader that learn of every event immediately. It tests the invariant of
// the ISR and ELR: every member of either has all committed records, so an election loses none.
type electionModel struct {
	t               *testing.T
	rng             *rand.Rand
	table           *Table
	id              ID
	logEnds         map[BrokerID]int // log end offset of each replica
	committedOffset int
	hasLostRecords  map[BrokerID]bool // replicas that lost committed records in a crash
	seed            uint64
	recentEvents    []string   // most recent events, for failure messages
	metadataEntries [][]Record // the records of each applied entry
}

const modelBrokerCount = 4

func newElectionModel(t *testing.T, seed uint64) *electionModel {
	w := &electionModel{
		t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), table: NewTable(), id: ID{ridesTopicID, 0},
		logEnds: make(map[BrokerID]int), hasLostRecords: make(map[BrokerID]bool),
	}
	var members []Member
	for id := BrokerID(1); id <= modelBrokerCount; id++ {
		w.apply(RegisterBroker{Broker: Broker{ID: id}})
		b, _ := w.table.Broker(id)
		w.apply(ChangeBroker{ID: id, Epoch: b.Epoch})
		members = append(members, Member{id, b.Epoch})
	}
	w.apply(CreateTopic{
		Topic: Topic{
			ID: ridesTopicID, Config: TopicConfig{Name: "rides", MinISR: 1 + w.rng.IntN(3), KeyHash: XXHash64},
			Partitions: []*State{{Replicas: ids(3, 1, 4, 2), ISR: ids(1, 2, 3, 4), Leader: 3}},
		},
		Members: members,
	})
	return w
}

func (w *electionModel) logEvent(format string, args ...any) {
	w.recentEvents = append(w.recentEvents[max(0, len(w.recentEvents)-20):], fmt.Sprintf(format, args...))
}

// String returns the seed that reproduces a failure and the events that led to it.
func (w *electionModel) String() string {
	return fmt.Sprintf("seed %d, ends %v, committed %d\n%s", w.seed, w.logEnds, w.committedOffset, strings.Join(w.recentEvents, "\n"))
}

func (w *electionModel) partitionState() *State {
	s, ok := w.table.Partition(w.id)
	require.True(w.t, ok)
	return s
}

func (w *electionModel) apply(recs ...Record) []bool {
	w.metadataEntries = append(w.metadataEntries, recs)
	return w.table.Apply(w.table.Offset()+1, recs).Applied
}

func (w *electionModel) isBrokerActive(id BrokerID) bool {
	b, ok := w.table.Broker(id)
	return ok && !b.Fenced && !b.Stopping
}

// applyPartitionChange applies c as a controller would.
func (w *electionModel) applyPartitionChange(c Change) {
	c.MinISR, c.Active = w.table.MinISR(w.id), w.isBrokerActive
	next, added := w.partitionState().Change(c)
	var members []Member
	for _, id := range added {
		b, _ := w.table.Broker(id)
		members = append(members, Member{id, b.Epoch})
	}
	require.Equal(w.t, []bool{true}, w.apply(ChangePartition{ID: w.id, State: next, Members: members}), "%v", w)
}

// runController makes the changes that a controller makes after each entry, until none is left to
// make.
func (w *electionModel) runController() {
	for {
		s := w.partitionState()
		fenced := filterBrokers(s.ISR, func(id BrokerID) bool { b, _ := w.table.Broker(id); return b.Fenced })
		candidates := s.ISR
		if len(candidates) == 0 {
			candidates = s.ELR
		}
		switch {
		case len(fenced) > 0:
			w.applyPartitionChange(Change{ISR: setDifference(s.ISR, fenced)})
		case s.Leader == NoBroker && slices.ContainsFunc(candidates, w.isBrokerActive):
			w.applyPartitionChange(Change{ISR: s.ISR})
		case len(s.ISR)+len(s.ELR) == 0 && !slices.ContainsFunc(s.LastKnownELR, func(id BrokerID) bool { return !w.isBrokerActive(id) }):
			w.electLongestLog(s)
		case s.Target != nil && s.completeReassignment(s.ISR, w.table.MinISR(w.id)).Target == nil:
			w.applyPartitionChange(Change{ISR: s.ISR})
		default:
			return
		}
	}
}

func (w *electionModel) electLongestLog(s *State) {
	chosen := slices.MaxFunc(s.LastKnownELR, func(a, b BrokerID) int { return w.logEnds[a] - w.logEnds[b] })
	w.logEvent("balanced election of %d", chosen)
	if w.logEnds[chosen] < w.committedOffset {
		for _, id := range s.LastKnownELR {
			require.True(w.t, w.hasLostRecords[id], "%d of %v lost nothing, yet the records are gone: %v", id, s.LastKnownELR, w)
		}
		w.committedOffset = w.logEnds[chosen]
	}
	w.applyPartitionChange(Change{ISR: []BrokerID{chosen}, Balanced: true})
}

// applyRandomEvent performs one random event.
func (w *electionModel) applyRandomEvent() {
	s, broker := w.partitionState(), BrokerID(1+w.rng.IntN(modelBrokerCount))
	b, _ := w.table.Broker(broker)
	hasLeader := s.Leader != NoBroker
	var event string
	switch w.rng.IntN(11) {
	case 0: // the leader appends and the ISR replicates; commits if the ISR is large enough
		if !hasLeader {
			return
		}
		w.logEnds[s.Leader] += 1 + w.rng.IntN(3)
		for _, id := range s.ISR {
			w.logEnds[id] = w.logEnds[s.Leader]
		}
		if len(s.ISR) >= w.table.MinISR(w.id) {
			w.committedOffset = w.logEnds[s.Leader]
		}
		event = "append"
	case 1, 2: // a replica catches up and joins the ISR
		if !hasLeader || slices.Contains(s.ISR, broker) || !w.isBrokerActive(broker) {
			return
		}
		w.logEnds[broker], w.hasLostRecords[broker] = w.logEnds[s.Leader], false
		w.applyPartitionChange(Change{ISR: append(ids(broker), s.ISR...)})
		event = "join"
	case 3: // the leader removes a follower from the ISR
		if !slices.Contains(s.ISR, broker) || broker == s.Leader || !hasLeader {
			return
		}
		w.applyPartitionChange(Change{ISR: setDifference(s.ISR, ids(broker))})
		event = "shrink"
	case 4:
		w.apply(ChangeBroker{ID: broker, Epoch: b.Epoch, Fenced: true})
		event = "fence"
	case 5:
		w.apply(ChangeBroker{ID: broker, Epoch: b.Epoch})
		event = "unfence"
	case 6: // a broker restarts, possibly after losing records
		register := RegisterBroker{Broker: b}
		if w.rng.IntN(2) == 0 {
			register.Suspect = []ID{w.id}
			w.logEnds[broker] = w.rng.IntN(w.logEnds[broker] + 1)
			w.hasLostRecords[broker] = w.logEnds[broker] < w.committedOffset
		}
		w.apply(register)
		event = fmt.Sprintf("register, suspect %v", register.Suspect)
	case 7:
		topic, _ := w.table.TopicByID(ridesTopicID)
		other := topic.Config
		other.MinISR = 1 + w.rng.IntN(3)
		w.apply(ChangeTopic{Topic: ridesTopicID, Expect: topic.Config, Config: other})
		event = "MinISR"
	case 8: // an operator starts or cancels a reassignment
		target := brokerIDs(w.rng.Perm(modelBrokerCount))[:1+w.rng.IntN(modelBrokerCount)]
		if s.Target != nil && w.rng.IntN(3) == 0 && s.CanCancel(w.table.MinISR(w.id)) {
			target = s.Origin
		}
		w.applyPartitionChange(Change{ISR: s.ISR, Target: target})
		event = fmt.Sprintf("reassign to %v", target)
	case 9:
		w.applyPartitionChange(Change{ISR: s.ISR, Prefer: broker})
		event = "transfer"
	case 10: // an operator forces an unclean election
		if hasLeader || !w.isBrokerActive(broker) || !slices.Contains(s.Replicas, broker) || len(s.ISR) > 0 || slices.ContainsFunc(s.ELR, w.isBrokerActive) {
			return
		}
		w.committedOffset = min(w.committedOffset, w.logEnds[broker])
		w.applyPartitionChange(Change{ISR: ids(broker), Unclean: true})
		require.True(w.t, w.partitionState().Recovering)
		w.applyPartitionChange(Change{ISR: ids(broker), Recovered: true})
		event = "unclean election"
	}
	w.logEvent("%s %d -> %+v", event, broker, *w.partitionState())
}

// brokerIDs converts zero-based indexes to broker IDs.
func brokerIDs(list []int) []BrokerID {
	ids := make([]BrokerID, len(list))
	for i, n := range list {
		ids[i] = BrokerID(n + 1)
	}
	return ids
}

func (w *electionModel) checkInvariants(before State) {
	s := w.partitionState()
	require.NoError(w.t, s.Validate(), "%v", w)
	require.GreaterOrEqual(w.t, s.PartitionEpoch, before.PartitionEpoch, "%v", w)
	require.GreaterOrEqual(w.t, s.Epoch, before.Epoch, "%v", w)
	if gone := setDifference(before.Replicas, s.Replicas); len(gone) > 0 {
		require.Greater(w.t, s.Epoch, before.Epoch, "%v have gone: %v", gone, w)
	}
	if s.Epoch == before.Epoch {
		require.Equal(w.t, before.Leader, s.Leader, "one leader per epoch: %v", w)
	}
	if len(s.ISR) >= w.table.MinISR(w.id) {
		require.Empty(w.t, s.ELR, "a leader that commits has every candidate in its ISR: %v", w)
	}
	for _, id := range union(s.ISR, s.ELR) {
		require.GreaterOrEqual(w.t, w.logEnds[id], w.committedOffset, "candidate %d lacks committed records: %v", id, w)
	}
}

func TestElectionCandidatesHaveAllCommittedRecords(t *testing.T) {
	sample.Heavy(t)
	for seed := range uint64(sample.Of(1000)) {
		w := newElectionModel(t, seed)
		for range 300 {
			before := *w.partitionState()
			w.applyRandomEvent()
			w.checkInvariants(before)
			w.runController()
			w.checkInvariants(before)
			for _, id := range w.partitionState().ISR {
				require.True(t, w.isBrokerActive(id), "%d is fenced and in the ISR: %v", id, w)
			}
		}
		w.checkReplayYieldsSameTable()
	}
}

// checkReplayYieldsSameTable applies the same entries to a new table, restores that from an image
// at a random point, and checks that the result equals the original table.
func (w *electionModel) checkReplayYieldsSameTable() {
	again := NewTable()
	restoreAt := w.rng.IntN(len(w.metadataEntries))
	for i, recs := range w.metadataEntries {
		decoded, err := DecodeRecords(EncodeRecords(recs))
		require.NoError(w.t, err)
		again.Apply(log.Offset(i+1), decoded)
		if i == restoreAt {
			im := again.Image(UUID{}, NoBroker, nil)
			again, err = Restore(im)
			require.NoError(w.t, err)
		}
	}
	require.Equal(w.t, w.table.Hash(), again.Hash(), "restored after entry %d", restoreAt)
	require.Equal(w.t, w.table.Topics(), again.Topics())
}
