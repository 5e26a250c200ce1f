package broker

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
)

// Config.Voters only forms a cluster. A broker that joins an existing one gets neither a vote nor replicas of its
// topics by being listed, and this file reports that. The list is often outdated on purpose, and the metadata has no
// record of earlier voters. So each broker reports only itself, and only if its directory has never had a vote.

// listedVoterWarningDelay spares the log if a resize follows the start at once.
const listedVoterWarningDelay = 30 * time.Second

// A voterList compares a broker's configuration with the cluster.
type voterList struct {
	self             partition.BrokerID
	listed           []partition.BrokerID // in the configuration
	voters, learners []partition.BrokerID
	registered       []partition.BrokerID
	resize           partition.Resize
}

// missingResize returns the brokers of the resize that gives the cluster its listed voters. It returns nil if self
// needs none, or if an operator appears to have chosen the current voters.
func (l voterList) missingResize() []partition.BrokerID {
	isUnlisted := func(id partition.BrokerID) bool { return !slices.Contains(l.listed, id) }
	isDrained := func(id partition.BrokerID) bool { return slices.Contains(l.resize.Drained, id) }
	switch {
	case isUnlisted(l.self), slices.Contains(l.voters, l.self), len(l.learners) > 0:
		return nil
	case l.resize.InProgress(), isDrained(l.self):
		return nil
	case l.resize.Phase == partition.ResizeDone && slices.Contains(l.resize.Brokers, l.self):
		return nil
	case slices.ContainsFunc(l.voters, isUnlisted): // a voter was replaced
		return nil
	case len(l.voters)%2 == 0: // a voter was added or removed
		return nil
	}
	brokers := slices.Concat(l.listed, l.registered) // a resize drains any broker that it omits
	brokers = slices.DeleteFunc(brokers, isDrained)
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

func idsOf(voters []quorum.Voter) (ids []partition.BrokerID) {
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	return ids
}

// missingResizeCommand returns the command for [voterList.missingResize], or "".
func (s *Server) missingResizeCommand() string {
	self, _ := s.cfg.Node.Broker(s.cfg.ID)
	status := s.cfg.Quorum.Status()
	if self.Incarnation != s.cfg.Node.Incarnation() || self.Fenced { // its metadata may be old
		return ""
	}
	l := voterList{self: s.cfg.ID, listed: idsOf(s.cfg.ListedVoters), voters: idsOf(status.Voters), learners: idsOf(status.Learners), resize: s.cfg.Node.Resize()}
	for _, b := range s.cfg.Node.Brokers() {
		l.registered = append(l.registered, b.ID)
	}
	if brokers := l.missingResize(); brokers != nil {
		return protocol.ResizeCommand(brokers)
	}
	return ""
}

// WatchListedVoter warns if the broker is among the listed voters, and has never had a vote. It has no periodic
// timer, and returns nil when ctx ends.
func (s *Server) WatchListedVoter(ctx context.Context) error {
	if slices.Contains(idsOf(s.cfg.ListedVoters), s.cfg.ID) {
		s.warnUntilVoted(ctx)
	}
	s.listedVoterProblem.Store(nil)
	<-ctx.Done()
	return nil
}

// warnUntilVoted returns once the broker is known to have had a vote.
func (s *Server) warnUntilVoted(ctx context.Context) {
	for reported := ""; ctx.Err() == nil; {
		status, quorumChanged := s.cfg.Quorum.Watch()
		_, metadataChanged := s.cfg.Node.Changed()
		command := s.missingResizeCommand()
		switch {
		case isVoting(status.Role):
			return
		case command == "":
			s.listedVoterProblem.Store(nil)
		case command != reported:
			if s.mayHaveVoted() {
				return
			}
			if reported == "" && (!sleep.For(ctx, listedVoterWarningDelay) || s.missingResizeCommand() != command) {
				continue
			}
			s.listedVoterProblem.Store(new(protocol.ListedVoterProblem(command)))
			s.router.Logger.Warn("listed voter has no vote, and the cluster has not grown", "broker", s.cfg.ID, "listed", idsOf(s.cfg.ListedVoters), "voters", idsOf(status.Voters),
				"remedy", "run `"+command+"`, or call Client.Resize; the list of voters only forms a new cluster, and moves neither votes nor replicas")
		}
		reported = command
		select {
		case <-quorumChanged:
		case <-metadataChanged:
		case <-ctx.Done():
		}
	}
}

func isVoting(role quorum.Role) bool {
	return role == quorum.Follower || role == quorum.Candidate || role == quorum.Leader
}

// mayHaveVoted reports whether the broker's directory has been a member of the quorum. A broker without a vote
// does not write the quorum's files, so they can be read while it runs.
func (s *Server) mayHaveVoted() bool {
	self := quorum.Member{ID: s.cfg.ID, Directory: s.cfg.Node.Directory()}
	stored, err := quorum.ReadStored(s.cfg.Node.FS(), s.cfg.QuorumDir, self, func([]byte) error { return nil }, func(log.Offset, []byte) error { return nil })
	return err != nil || stored.IsMember
}
