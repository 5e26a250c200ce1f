package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Random changes of a classic group's membership, with random requests in each phase of the rebalances.
func TestSeededClassicGroup(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runGroup(t, func(g testGroup) {
				s := groupGenerator{g: g, rng: rand.New(rand.NewPCG(seed, 0)), topics: []string{g.c.createTopic("x", 2), g.c.createTopic("y", 2), g.c.createTopic("z", 2)}}
				g.commit("an offset that keeps the group", offsetOf(g.c.createTopic("kept", 1), 0, 1))
				for range 8 {
					s.changeMembership()
				}
				g.fetch("the end")
			})
		})
	}
}

// A groupGenerator sends a random sequence of requests whose responses do not depend on timing. It
// never lets the leader leave while several members remain, because Kafka chooses the next leader by
// the hash of a random ID.
type groupGenerator struct {
	g       testGroup
	rng     *rand.Rand
	topics  []string
	members []*classicMember // the leader is first
	former  []*classicMember
	steps   int
}

func pickOne[T any](rng *rand.Rand, all []T) T { return all[rng.IntN(len(all))] }

func (s *groupGenerator) label(text string) string {
	s.steps++
	return fmt.Sprint(text, " ", s.steps)
}

// changeMembership adds, removes, changes or restarts a member, and completes the rebalance.
func (s *groupGenerator) changeMembership() {
	var m *classicMember
	if len(s.members) > 0 {
		m = pickOne(s.rng, s.members)
	}
	switch n := s.rng.IntN(10); {
	case m == nil || n < 4 && len(s.members) < 4:
		m = s.g.classicMember(fmt.Sprint("m", len(s.members)+len(s.former)), pickOne(s.rng, s.topics))
		if m.g.v = pickOne(s.rng, []groupVersions{lowestGroupVersions, highestGroupVersions, highestGroupVersions}); m.g.v.join >= 5 && s.rng.IntN(2) == 0 {
			m.instance = new("instance-" + m.g.c.id)
		}
		s.members = append(s.members, m)
		s.rebalance(m)
	case n < 6 && m.instance != nil:
		s.former = append(s.former, m.withID(m.id))
		m.id = ""
		m.join(s.label("restart"))
		m.sync(s.label("after the restart"))
	case n < 8 && (m != s.members[0] || len(s.members) <= 2):
		m.leave(s.label("leave"))
		s.members, s.former = slices.DeleteFunc(s.members, func(o *classicMember) bool { return o == m }), append(s.former, m)
		s.rebalance(nil)
	default:
		m.topics = []string{s.topics[(slices.Index(s.topics, m.topics[0])+1)%len(s.topics)]}
		s.rebalance(m)
	}
	s.g.describe(s.label("settled"))
	s.probe(false)
}

// rebalance runs a rebalance that the join of initiator starts. If that is nil, a member has left.
func (s *groupGenerator) rebalance(initiator *classicMember) {
	if len(s.members) == 0 {
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.members), func(m *classicMember) bool { return m == initiator })
	s.rng.Shuffle(len(others), func(i, k int) { others[i], others[k] = others[k], others[i] })
	joined := func() {}
	if initiator != nil {
		joined = initiator.startJoin(s.label("join"))
	}
	if len(others) > 0 {
		s.g.awaitState("PreparingRebalance", len(s.members))
		s.probe(true)
		rejoin(others...)
	}
	joined()
	s.probe(false)
	syncAll(s.members...)
}

// probe sends a few requests that neither block nor change the group's state. While members are
// still joining it deletes no offsets: Kafka would go by the subscriptions of the previous generation,
// and Samsa by those that it has received.
func (s *groupGenerator) probe(joining bool) {
	for range 3 {
		m := pickOne(s.rng, slices.Concat(s.members, s.members, s.former))
		if s.rng.IntN(4) == 0 {
			m = m.withGeneration(m.generation + int32(s.rng.IntN(3)) - 1)
		}
		topic, partition := pickOne(s.rng, s.topics), s.rng.Int32N(2)
		switch label := s.label("probe"); s.rng.IntN(9) {
		case 0, 1:
			m.heartbeat(label)
		case 2, 3, 4:
			m.commit(label, offsetOf(topic, partition, int64(s.steps)))
		case 5:
			s.g.commit(label, offsetOf(topic, partition, int64(s.steps)))
		case 6:
			if !joining {
				s.g.deleteOffsets(label, partition, topic)
			}
		case 7:
			s.g.fetch(label, topic)
		case 8:
			s.g.list(label)
		}
	}
}
