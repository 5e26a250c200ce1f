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
