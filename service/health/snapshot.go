package health

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// A snapshot is the input of [evaluate]: a report without its conclusions, and the observations
// that a report does not show.
type snapshot struct {
	Report
	stallAfter  time.Duration
	syncErr     error                             // why the known controller did not confirm the metadata
	statusErrs  map[samsa.BrokerID]error          // why a broker has no status
	backlogs    map[string][]backlog              // by group
	diagnostics map[string]diagnostics.Report     // by group, merged over its members
	beyondEnd   map[string][]samsa.TopicPartition // by group
	pauses      map[string]groupPause             // by group
	resizing    bool
	underACLs   bool
	leftovers   keptLeftovers
	schedulers  []jobScheduler
	states      []keyState

	declarations []cluster.Declaration // of the Apps on the client
	outboxErrs   []error               // by probe; nil for a success

	expectsDenials bool            // the client is an App's, which has only its grants
	deniedGroups   map[string]bool // those whose Error is an expected denial

	mayHideTransactions bool // the ACLs do not let the client list them all

	blockedAfter  time.Duration
	openAtLeaders []openAtLeader // sorted by partition

	corruptCoordinators partitionSet
}

// broker returns a registered broker, or nil.
func (s *snapshot) broker(id samsa.BrokerID) *Broker {
	if i, ok := slices.BinarySearchFunc(s.Brokers, id, func(b Broker, id samsa.BrokerID) int { return cmp.Compare(b.ID, id) }); ok {
		return &s.Brokers[i]
	}
	return nil
}

// topic returns a topic, or nil.
func (s *snapshot) topic(name string) *Topic {
	if i, ok := slices.BinarySearchFunc(s.Topics, name, func(t Topic, name string) int { return cmp.Compare(t.Config.Name, name) }); ok {
		return &s.Topics[i]
	}
	return nil
}

// partition returns a partition, or nil.
func (s *snapshot) partition(tp samsa.TopicPartition) *Partition {
	if t := s.topic(tp.Topic); t != nil && tp.Partition >= 0 && int(tp.Partition) < len(t.Partitions) {
		return &t.Partitions[tp.Partition]
	}
	return nil
}

// isLive reports whether the cluster considers a broker to be running, and no other process has
// responded in its place.
func (s *snapshot) isLive(id samsa.BrokerID) bool {
	b := s.broker(id)
	return b != nil && !b.Fenced && !b.Silent && (b.Status == nil || b.Status.Epoch == b.Epoch)
}

// isRunning reports whether a broker is live, or has at least responded.
func (s *snapshot) isRunning(id samsa.BrokerID) bool {
	b := s.broker(id)
	return s.isLive(id) || b != nil && b.Status != nil
}

// lacksVote reports whether a running broker should have a vote and has none. Between the removal
// of its old vote and the promotion, it is listed only as a learner, and may not know that itself.
func (s *snapshot) lacksVote(id samsa.BrokerID) bool {
	b, controller := s.broker(id), s.broker(s.Cluster.Controller)
	if b == nil || b.Status == nil {
		return false
	}
	if controller != nil && controller.Status != nil && slices.Contains(controller.Status.Learners, id) {
		return true
	}
	return !b.Status.Voting && (b.Voter || slices.Contains(b.Status.Learners, id))
}

// isResponsive reports whether a broker is live and has responded during the check, if only with a
// refusal.
func (s *snapshot) isResponsive(id samsa.BrokerID) bool {
	err := s.statusErrs[id]
	return s.isLive(id) && (err == nil || errors.Is(err, samsa.ErrUnsupported) || errors.Is(err, samsa.ErrDenied))
}

// damage returns the known damage of a broker's replica, or "".
func (s *snapshot) damage(id samsa.BrokerID, tp samsa.TopicPartition) string {
	b := s.broker(id)
	if b == nil || b.Status == nil {
		return ""
	}
	i, ok := slices.BinarySearchFunc(b.Status.Replicas, tp, func(r samsa.ReplicaStatus, tp samsa.TopicPartition) int {
		return comparePartitions(r.TopicPartition, tp)
	})
	if !ok {
		return ""
	}
	return b.Status.Replicas[i].Damage
}

func comparePartitions(a, b samsa.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// countFunc returns the number of brokers that satisfy f.
func countFunc(ids []samsa.BrokerID, f func(samsa.BrokerID) bool) int {
	n := 0
	for _, id := range ids {
		if f(id) {
			n++
		}
	}
	return n
}
