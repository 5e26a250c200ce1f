package archive

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

var leaseOwner = Instance{Cluster: partition.UUID{1}, Incarnation: partition.UUID{2}, Offset: 3, Directory: 4}

func TestLeaseFormatIsStable(t *testing.T) {
	want := Lease{Number: 8, Owner: leaseOwner, Writers: []uint64{5, 6}, Renewal: 7, Term: 30 * time.Second, Challenge: BySameCluster, Contested: true}
	data, err := os.ReadFile("testdata/lease-v1")
	require.NoError(t, err)
	require.Equal(t, data, want.Encode())
	got, err := DecodeLease(8, data)
	require.NoError(t, err)
	require.Equal(t, want, got)
	for i := range data {
		_, err = DecodeLease(8, data[:i])
		require.Error(t, err)
		altered := slices.Clone(data)
		altered[i]++
		_, err = DecodeLease(8, altered)
		require.ErrorContains(t, err, "checksum")
	}
}

// A leaseStore runs the steps of claims on one lease.
type leaseStore struct {
	Lease
	now time.Time
}

func (s *leaseStore) advance(c *Claim) Action {
	for {
		action, next := c.Step(s.now, s.Lease)
		if next.Number == 0 {
			return action
		}
		s.Lease = next
		c.Created(next)
	}
}

// heldLease returns a store with the lease of owner, and two claims that do not hold it.
func heldLease() (s *leaseStore, owner, restarted, other *Claim) {
	s, owner = &leaseStore{}, &Claim{Writer: 1, Term: time.Minute, Self: leaseOwner}
	s.advance(owner)
	restarted = &Claim{Writer: 2, Term: time.Minute, Self: Instance{Cluster: leaseOwner.Cluster, Incarnation: partition.UUID{3}}, RegisteredAt: 4}
	return s, owner, restarted, &Claim{Self: Instance{Cluster: partition.UUID{9}}}
}

func TestCrashedOwnerPrecedesEarlierChallenger(t *testing.T) {
	s, _, restarted, other := heldLease()
	require.Equal(t, Wait, s.advance(other))
	s.now = s.now.Add(59 * time.Second)
	require.Equal(t, []Action{Wait, Wait}, []Action{s.advance(restarted), s.advance(other)})
	s.now = s.now.Add(time.Minute)
	require.Equal(t, []Action{Wait, Proceed, Yield}, []Action{s.advance(other), s.advance(restarted), s.advance(other)})
}

func TestClaimDoesNotYieldToOwnClusterDuringRestarts(t *testing.T) {
	s, owner, sibling, _ := heldLease()
	require.Equal(t, Wait, s.advance(sibling))
	owner.Self.Incarnation = sibling.Self.Incarnation
	s.advance(owner)
	sibling.Self.Incarnation = partition.UUID{4}
	require.Equal(t, Wait, s.advance(sibling))
	owner.Self.Incarnation = sibling.Self.Incarnation
	require.Equal(t, []Action{Proceed, Proceed}, []Action{s.advance(owner), s.advance(sibling)})
	require.ElementsMatch(t, []uint64{1, 2}, s.Writers)
}

func TestOldCopyWaitsForReleasedLease(t *testing.T) {
	s, owner, restarted, _ := heldLease()
	s.Lease, _ = s.Without(owner.Writer)
	clone := *restarted
	clone.Writer, clone.Self.Incarnation, clone.RegisteredAt = 3, partition.UUID{4}, leaseOwner.Offset
	require.Equal(t, []Action{Wait, Proceed, Yield}, []Action{s.advance(&clone), s.advance(restarted), s.advance(&clone)})
}

func TestLeaseIsContestedForAnHour(t *testing.T) {
	s, owner, _, other := heldLease()
	s.advance(other)
	for _, want := range []bool{true, true, false} {
		s.advance(owner)
		require.Equal(t, want, s.Contested)
		s.now = s.now.Add(30 * time.Minute)
	}
}

// embeddedClaims returns a store whose lease lists a writer in each of three brokers.
func embeddedClaims() (s *leaseStore, claims []*Claim, incarnations []partition.UUID) {
	s = &leaseStore{}
	for i := range byte(3) {
		incarnation := partition.UUID{10 + i}
		c := &Claim{Writer: EmbeddedWriter(incarnation, 7), Term: time.Minute, Self: leaseOwner}
		s.advance(c)
		claims = append(claims, c)
		incarnations = append(incarnations, incarnation)
	}
	return s, claims, incarnations
}

func TestEmbeddedWriterIsStable(t *testing.T) {
	require.Equal(t, uint64(0x6c1cff0455667788), EmbeddedWriter(partition.UUID{1}, 0x1122334455667788))
}

func TestClaimRemovesOnlyWritersOfFencedBrokers(t *testing.T) {
	s, claims, incarnations := embeddedClaims()
	unknown := &Claim{Writer: 7, Term: time.Minute, Self: leaseOwner} // dialled, or of an earlier release
	s.advance(unknown)
	claims[0].Fenced = incarnations[2:]
	require.Equal(t, Proceed, s.advance(claims[0]))
	require.ElementsMatch(t, []uint64{claims[0].Writer, claims[1].Writer, unknown.Writer}, s.Writers)
}

func TestFencedWriterStaysOutOfLeaseUnlessItIsTheLast(t *testing.T) {
	s, claims, incarnations := embeddedClaims()
	for _, c := range claims {
		c.Fenced = incarnations[1:]
		require.Equal(t, Proceed, s.advance(c))
		require.Equal(t, []uint64{claims[0].Writer}, s.Writers)
	}
	s.Lease, _ = s.Without(claims[0].Writer)
	require.Equal(t, Proceed, s.advance(claims[1]))
	require.Equal(t, []uint64{claims[1].Writer}, s.Writers)
}

func TestCopyCannotRemoveWritersThatItSeesAsFenced(t *testing.T) {
	s, claims, incarnations := embeddedClaims()
	writers := s.Writers
	clone := &Claim{Writer: 9, Term: time.Minute, RegisteredAt: leaseOwner.Offset + 1, Fenced: incarnations}
	clone.Self = Instance{Cluster: leaseOwner.Cluster, Incarnation: partition.UUID{4}}
	require.Equal(t, Wait, s.advance(clone))
	require.Equal(t, writers, s.Writers)
	require.Equal(t, Proceed, s.advance(claims[0]))
	require.Equal(t, Yield, s.advance(clone))
}

func TestWriterProceedsWithoutJoiningFullLease(t *testing.T) {
	s := &leaseStore{}
	for writer := range uint64(maxWriters + 1) {
		require.Equal(t, Proceed, s.advance(&Claim{Writer: writer + 1, Term: time.Minute, Self: leaseOwner}))
	}
	require.Len(t, s.Writers, maxWriters)
	require.EqualValues(t, maxWriters, s.Number)
}
