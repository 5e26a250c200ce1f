package health

import (
	"fmt"
	"math"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// A limit is the smallest margin that has been found so far, with its reason.
type limit struct {
	margin int // negative if the requirement is already violated
	reason string
}

func (l *limit) lower(margin int, reason func() string) {
	if margin < l.margin {
		l.margin, l.reason = margin, reason()
	}
}

// tolerance returns the smallest margin of the quorum and of all partitions.
func (s *snapshot) tolerance() Tolerance {
	brokers, disks := limit{margin: math.MaxInt}, limit{margin: math.MaxInt}
	if s.Cluster.Controller == 0 {
		brokers = limit{math.MinInt, "The cluster has no controller."}
	}
	if len(s.Brokers) == 1 && len(s.Cluster.Voters) <= 1 {
		only := func() string { return "The cluster has only one broker." }
		brokers.lower(0, only)
		disks.lower(0, only)
	}
	if voters := len(s.Cluster.Voters); voters > 0 { // Apache Kafka does not report its voters
		votes, majority := countFunc(s.Cluster.Voters, s.hasWorkingVote), voters/2+1
		brokers.lower(votes-majority, func() string {
			return fmt.Sprintf("The quorum has %d of %s working, and needs %d.", votes, textfmt.Plural(voters, "vote"), majority)
		})
		disks.lower(votes-1, func() string { return fmt.Sprintf("The metadata is on %s.", textfmt.Plural(votes, "working voter")) })
	}
	links := s.linkGraph()
	for i := range s.Topics {
		t := &s.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			tp := samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID}
			inSync := countFunc(p.ISR, func(id samsa.BrokerID) bool { return s.isDependable(id) && s.damage(id, tp) == "" })
			describe := func() string {
				return fmt.Sprintf("Partition %s has %s in sync", formatPartition(tp), textfmt.Plural(inSync, "working replica"))
			}
			brokers.lower(inSync-p.MinISR, func() string { return fmt.Sprintf("%s, and writes need %d.", describe(), p.MinISR) })
			disks.lower(inSync-1, func() string { return describe() + "." })
			if s.isCutOff(links, p) {
				brokers.lower(-1, func() string { return fmt.Sprintf("Partition %s cannot commit.", formatPartition(tp)) })
			}
		}
	}
	for _, l := range []*limit{&brokers, &disks} {
		if l.margin == math.MaxInt {
			*l = limit{0, "Neither voters nor partitions are known."}
		}
	}
	return Tolerance{Brokers: max(brokers.margin, 0), Reason: brokers.reason, Disks: max(disks.margin, 0), DisksReason: disks.reason}
}

// isDependable reports whether a broker works now, and is not about to stop.
func (s *snapshot) isDependable(id samsa.BrokerID) bool {
	return s.isResponsive(id) && !s.broker(id).Stopping && !isDiskHung(*s.broker(id))
}

// hasWorkingVote reports whether a voter could help to elect a controller. If the broker withholds
// its status, the metadata is believed, and the report has an Unchecked problem.
func (s *snapshot) hasWorkingVote(id samsa.BrokerID) bool {
	return s.isDependable(id) && (s.broker(id).Status == nil || s.broker(id).Status.Voting)
}
