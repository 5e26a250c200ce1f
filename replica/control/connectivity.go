package control

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/connectivity"
)

// This file replaces leaders and controllers that other brokers cannot reach (rules C31 and C32).

// minTermSessions is how many session timeouts a term must have lasted before its controller steps down, because
// each attempt leaves the cluster without a controller for a while.
const minTermSessions = 5

// maxTermDoublings limits the backoff of a controller that steps down for an absent broker. By default, that is
// about an hour.
const maxTermDoublings = 8

// needsSurvey reports whether all brokers should probe their links. A broker whose session has timed out cannot ask
// for that itself, although the fault may be the controller's.
func (c *Controller) needsSurvey() bool {
	if c.links.NeedsSurvey() || !c.surveyUntil.IsZero() {
		return true
	}
	return c.links.HasFaults() && c.hasFencedBroker()
}

func (c *Controller) hasFencedBroker() bool {
	return slices.ContainsFunc(c.table.Brokers(), func(b partition.Broker) bool { return b.Fenced })
}

// recordLinks stores a broker's report, which may be nil.
func (c *Controller) recordLinks(id partition.BrokerID, report *connectivity.Report) {
	if c.links.Update(id, report) {
		c.markAllPartitionsDirty()
	}
}

// replaceCutOffLeader elects another member of the ISR if too few replicas can fetch from the leader, and enough
// can fetch from that member. The entry must not change the partition otherwise.
func (p *metadataPlan) replaceCutOffLeader(id partition.ID, s *partition.State) {
	table, links := p.controller.table, p.controller.links
	if !links.HasFaults() || s.Leader == partition.NoBroker {
		return
	}
	replicas := slices.DeleteFunc(connectivity.UsableReplicas(s, table.Broker), func(b partition.BrokerID) bool {
		return b != s.Leader && (!p.isBrokerActive(b) || links.MissesMetadata(b)) // the entry may fence it
	})
	required := min(p.minISR(id), len(s.Replicas))
	if !links.IsCutOff(s.Leader, replicas, required) && !links.MissesMetadata(s.Leader) {
		return
	}
	replicas = slices.DeleteFunc(replicas, links.MissesMetadata)
	candidates := filterBrokers(replicas, func(b partition.BrokerID) bool {
		return b != s.Leader && slices.Contains(s.ISR, b) && p.isActiveWithDiskSpace(b)
	})
	successor := links.Successor(candidates, replicas, required)
	if successor == partition.NoBroker {
		return
	}
	// The successor would wait for any other member until that had lagged for long enough.
	isr := filterBrokers(s.ISR, func(b partition.BrokerID) bool {
		return b == successor || slices.Contains(replicas, b) && links[b].Reaches(successor)
	})
	p.planPartitionChange(id, s, partition.Change{ISR: isr, Prefer: successor})
	p.addEvent(Event{Kind: LeaderCutOff, Broker: s.Leader, Partition: id})
}

// hasWorkingLinks reports whether nothing is known against a broker as the leader of a partition (rule C21).
func (c *Controller) hasWorkingLinks(id partition.BrokerID, s *partition.State) bool {
	return len(c.links.UnableToReach(id, s.Replicas)) == 0 && !c.links.MissesMetadata(id)
}

// ShouldStepDown reports whether too few voters can reach this controller to commit a large entry, while another
// voter may do better (rule C32). If so, the host makes the quorum elect another leader.
//
// A broker may be fenced or unregistered because of this controller's links, and cannot report that. So an absent
// broker counts as a failed request, and as reaching all other voters. It may as well be dead, so attempts that
// rely on it back off.
func (c *Controller) ShouldStepDown(now time.Time, voters []partition.BrokerID) bool {
	age, minAge := now.Sub(c.termStart), minTermSessions*c.cfg.Session
	if !c.links.HasFaults() || age < minAge {
		return false
	}
	majority := len(voters)/2 + 1
	active := filterBrokers(voters, func(b partition.BrokerID) bool { return b == c.self || c.isBrokerActive(b) })
	if c.links.IsCutOff(c.self, active, majority) && c.mayElectAnother(active, majority) {
		return true
	}
	hasAbsentBroker := len(active) < len(voters) || c.hasFencedBroker()
	hasBackedOff := age >= minAge<<min(c.faultyTerms, maxTermDoublings)
	return hasAbsentBroker && hasBackedOff && c.links.LacksLinks(c.self, active, majority) && c.mayElectAnother(voters, majority)
}

// mayElectAnother reports whether, without this controller, enough of voters may be able to reach one of them.
func (c *Controller) mayElectAnother(voters []partition.BrokerID, majority int) bool {
	others := filterBrokers(voters, func(b partition.BrokerID) bool { return b != c.self })
	return slices.ContainsFunc(others, func(candidate partition.BrokerID) bool {
		supporters := filterBrokers(others, func(b partition.BrokerID) bool {
			return b == candidate || c.links[b] == nil || c.links[b].Reaches(candidate)
		})
		return len(supporters) >= majority
	})
}

// countFaultyTerm updates the backoff of [Controller.ShouldStepDown] at the end of a term.
func (c *Controller) countFaultyTerm() {
	switch {
	case !c.leading:
	case c.links.HasFaults():
		c.faultyTerms++
	default:
		c.faultyTerms = 0
	}
}
