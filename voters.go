package samsa

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
)

// A QuorumStatus is the agreement of the voters as one broker sees it.
//
//	Self       BrokerID  // the broker that was asked
//	Cluster    [16]byte  // id of the cluster; zero until it is formed
//	Voters     []Voter   // by rising ID; before the cluster is formed, those of Config.Voters
//	Learners   []Voter   // brokers that will be voters once they have all metadata
//	Strangers  []Member  // brokers that Config.Voters names, but that have no vote: see Client.AddVoter
//	Role       Role      // of this broker: its String method gives leader, follower, candidate, ...
//	Term       Epoch     // rises with each election; -1: no cluster is known
//	Leader     BrokerID  // the controller; 0: none is known
//	LeaderAddr string    // empty: none is known
//	Leading    bool      // this broker is the controller
//	Applied    Offset    // the newest entry of the metadata that this broker has applied; 0: none
//	Commit     Offset    // the newest entry that it knows to be committed; 0: none
//	Problem    string    // what keeps this broker from taking part, for people; empty: nothing
type QuorumStatus = quorum.Status

// Quorum returns the voters, the controller, and what keeps this broker from taking part.
func (b *Broker) Quorum() QuorumStatus {
	s := b.quorum.Status()
	s.Voters, s.Learners, s.Strangers = slices.Clone(s.Voters), slices.Clone(s.Learners), slices.Clone(s.Strangers)
	return s
}

// AddVoter gives a registered broker a vote on the metadata, and returns when the broker has
// it. The broker must run, because it first copies all metadata. If ctx ends before, it may
// still get its vote: [Broker.Quorum] lists it as a learner until then.
//
// To bring back a voter that lost its disk, start it with an empty directory and call
// AddVoter. It has no vote until then.
//
// One voter is added at a time. An impossible change matches [ErrInvalidVoters].
func (c *Client) AddVoter(ctx context.Context, id BrokerID) error {
	return c.changeVoters(ctx, fmt.Sprintf("add voter %d", id), partition.VoterRequest{Add: id})
}

// RemoveVoter takes away a broker's vote on the metadata. The broker stays in the cluster.
//
// To replace one of three voters that is dead, remove it before you add another: two voters are
// a majority of three. If all three are alive, add the new voter first. The errors are those of
// [Client.AddVoter].
func (c *Client) RemoveVoter(ctx context.Context, id BrokerID) error {
	return c.changeVoters(ctx, fmt.Sprintf("remove voter %d", id), partition.VoterRequest{Remove: id})
}

func (c *Client) changeVoters(ctx context.Context, what string, req partition.VoterRequest) error {
	if max(req.Add, req.Remove) < 1 {
		return fmt.Errorf("samsa: %s: %w: broker ids begin at 1", what, ErrInvalidVoters)
	}
	_, err := cluster.Change(ctx, c.cluster, what, protocol.Voter, func(seen log.Offset) partition.VoterRequest {
		req.Seen = seen
		return req
	})
	return err
}

// RemoveBroker has the cluster forget a broker that never comes back. Until then [Client.Cluster]
// lists it as fenced. First stop the broker, move its partitions with [Client.Reassign], and take its
// vote. Otherwise the error matches [ErrBrokerInUse] and says what is left to do.
//
// If the broker starts again, it joins the cluster again.
func (c *Client) RemoveBroker(ctx context.Context, id BrokerID) error {
	return c.cluster.RemoveBroker(ctx, id)
}
