package quorum

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A Member identifies a voter or learner by its broker ID and the ID of the directory that holds
// its hard state. A broker that has lost its disk is therefore a different member.
type Member struct {
	ID        partition.BrokerID
	Directory partition.UUID
	Addr      string // the broker's address, which is not part of its identity
}

func (m Member) raftID() uint64 { return raftID(m.ID, m.Directory) }

// sameIdentity reports whether m and other are the same member, ignoring their addresses.
func (m Member) sameIdentity(other Member) bool {
	return m.ID == other.ID && m.Directory == other.Directory
}

// validate returns an error if m has an invalid ID, directory or address.
func (m Member) validate() error {
	switch {
	case m.ID < 1:
		return fmt.Errorf("quorum member has id %d; broker ids begin at 1", m.ID)
	case m.Directory == (partition.UUID{}):
		return fmt.Errorf("quorum member %d has no directory", m.ID)
	case len(m.Addr) > maxAddrLen:
		return fmt.Errorf("quorum member %d has an address of %d bytes", m.ID, len(m.Addr))
	}
	return nil
}

// A membership lists the members of the quorum as of some entry. It is immutable: a change produces
// a new value. Both lists are in the order in which the members were added.
type membership struct {
	voters   []Member
	learners []Member // receive all entries, but do not vote until they are promoted
}

// These are the kinds of confChange. The values are stored in the log.
const (
	confChangeAddLearner     = 1
	confChangePromoteLearner = 2
	confChangeRemoveMember   = 3
)

// A confChange is one configuration change, as stored in a log entry.
type confChange struct {
	kind   uint8
	member Member
}

// initialMembership returns the membership of a cluster before its first entry.
func initialMembership(initial initialCluster) membership {
	return membership{voters: slices.Clone(initial.Members)}
}

func memberIndex(members []Member, m Member) int { return slices.IndexFunc(members, m.sameIdentity) }

func (ms membership) members() []Member { return slices.Concat(ms.voters, ms.learners) }

func (ms membership) contains(m Member) bool {
	return memberIndex(ms.voters, m) >= 0 || memberIndex(ms.learners, m) >= 0
}

// hasBroker reports whether any member has the given broker ID.
func (ms membership) hasBroker(id partition.BrokerID) bool {
	_, voter := findMember(ms.voters, id)
	_, learner := findMember(ms.learners, id)
	return voter || learner
}

// findMember returns the first of members that has the given broker ID.
func findMember(members []Member, id partition.BrokerID) (Member, bool) {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return members[i], true
	}
	return Member{}, false
}

// hasMajorityWithout reports whether a majority of the voters other than removed is available.
func (ms membership) hasMajorityWithout(removed Member, available func(Member) bool) bool {
	remaining, count := 0, 0
	for _, m := range ms.voters {
		if m.sameIdentity(removed) {
			continue
		}
		remaining++
		if available(m) {
			count++
		}
	}
	return count > remaining/2
}

// isSoleVoter reports whether m is the only voter.
func (ms membership) isSoleVoter(m Member) bool {
	return len(ms.voters) == 1 && ms.voters[0].sameIdentity(m)
}

// apply returns the membership after c, or an error if c is not valid for this membership.
func (ms membership) apply(c confChange) (membership, error) {
	m := c.member
	if err := m.validate(); err != nil {
		return ms, err
	}
	voter, learner := memberIndex(ms.voters, m), memberIndex(ms.learners, m)
	without := func(list []Member, i int) []Member { return slices.Delete(slices.Clone(list), i, i+1) }
	switch {
	case c.kind == confChangeAddLearner && voter < 0 && learner < 0:
		for _, other := range ms.members() {
			if other.raftID() == m.raftID() {
				return ms, fmt.Errorf("broker %d in directory %s would share the name of broker %d", m.ID, m.Directory, other.ID)
			}
		}
		if len(ms.voters)+len(ms.learners) >= maxVoters {
			return ms, fmt.Errorf("there are %d voters and learners already", maxVoters)
		}
		ms.learners = append(slices.Clone(ms.learners), m)
	case c.kind == confChangePromoteLearner && learner >= 0:
		ms.voters = append(slices.Clone(ms.voters), ms.learners[learner])
		ms.learners = without(ms.learners, learner)
	case c.kind == confChangeRemoveMember && learner >= 0:
		ms.learners = without(ms.learners, learner)
	case c.kind == confChangeRemoveMember && voter >= 0 && len(ms.voters) > 1:
		ms.voters = without(ms.voters, voter)
	default:
		return ms, fmt.Errorf("change %d of broker %d in directory %s does not fit the voters", c.kind, m.ID, m.Directory)
	}
	return ms, nil
}

// findReplacedVoter returns a voter that has been replaced by a later voter with the same broker ID
// and a new directory. Only earlier releases promote a learner before they remove its predecessor.
func (ms membership) findReplacedVoter() (Member, bool) {
	for i, m := range ms.voters {
		for _, later := range ms.voters[i+1:] {
			if later.ID == m.ID {
				return m, true
			}
		}
	}
	return Member{}, false
}

// confState converts the membership to raft's representation.
func (ms membership) confState() *pb.ConfState {
	conf := &pb.ConfState{}
	for _, m := range ms.voters {
		conf.Voters = append(conf.Voters, m.raftID())
	}
	for _, m := range ms.learners {
		conf.Learners = append(conf.Learners, m.raftID())
	}
	return conf
}

// validate returns an error if there are no voters, a member is invalid, or two members share a
// raft ID.
func (ms membership) validate() error {
	if len(ms.voters) == 0 {
		return fmt.Errorf("a roster without voters")
	}
	raftIDs := make(map[uint64]bool)
	for _, m := range ms.members() {
		if err := m.validate(); err != nil {
			return err
		}
		if raftIDs[m.raftID()] {
			return fmt.Errorf("two members share a name, one is broker %d", m.ID)
		}
		raftIDs[m.raftID()] = true
	}
	return nil
}

func layOutMembership(ms *membership, c *wire.Codec) {
	layOutMembers(&ms.voters, c)
	layOutMembers(&ms.learners, c)
}

func layOutMembers(members *[]Member, c *wire.Codec) {
	for m := range c.List(members, maxVoters, 4+16+1) {
		layOutMember(m, c)
	}
}

func layOutMember(m *Member, c *wire.Codec) {
	c.Int32(&m.ID)
	c.ID(&m.Directory)
	c.String(&m.Addr, maxAddrLen)
}

// encode returns the change as a raft ConfChangeV2. Its context holds the fields that raft does not
// know about:
//
//	version  1 byte, 1
//	kind     1 byte
//	member   id int32, directory 16 bytes, addr string
func (c confChange) encode() *pb.ConfChangeV2 {
	var w wire.Writer
	w.Uint8(1)
	w.Uint8(c.kind)
	w.Write(c.member, layOutMember)
	kind := pb.ConfChangeRemoveNode
	switch c.kind {
	case confChangeAddLearner:
		kind = pb.ConfChangeAddLearnerNode
	case confChangePromoteLearner:
		kind = pb.ConfChangeAddNode
	}
	return &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(c.member.raftID())}},
		Context: w.Bytes(),
	}
}

// decodeConfChange decodes the context written by confChange.encode.
func decodeConfChange(context []byte) (confChange, error) {
	r := wire.NewReader(context)
	version := r.Uint8()
	c := confChange{kind: r.Uint8(), member: r.Read(layOutMember)}
	if err := r.Done(); err != nil {
		return confChange{}, fmt.Errorf("change of the voters: %w", err)
	}
	if version != 1 || c.kind < confChangeAddLearner || c.kind > confChangeRemoveMember {
		return confChange{}, fmt.Errorf("change of the voters of version %d, kind %d: %w", version, c.kind, partition.Unsupported)
	}
	return c, nil
}

// votersSortedByID converts members for use in a Status, sorted by ID and then by directory.
func votersSortedByID(members []Member) []Voter {
	sorted := slices.SortedFunc(slices.Values(members), func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), bytes.Compare(a.Directory[:], b.Directory[:]))
	})
	voters := make([]Voter, len(sorted))
	for i, m := range sorted {
		voters[i] = Voter{ID: m.ID, Addr: m.Addr}
	}
	return voters
}
