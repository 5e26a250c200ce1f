package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/replica/connectivity"
)

const linkRemedy = "Check that the brokers' addresses resolve, and the firewalls and the MTU between them. " +
	"Their logs have the error, under \"fetches from it fail\"."

// linkGraph returns the broken links that the brokers report. A broker's status may be lost on the very links
// that are broken, so without it, those that lead to the broker are taken to fail in both directions.
func (s *snapshot) linkGraph() connectivity.Graph {
	graph := make(connectivity.Graph)
	for _, b := range s.Brokers {
		if b.Status != nil {
			graph[b.ID] = &connectivity.Report{Unreachable: b.Status.Unreachable, Stalled: b.Status.Stalled}
		}
	}
	for _, b := range s.Brokers {
		if b.Status == nil {
			graph[b.ID] = s.mirroredReport(b.ID)
		}
	}
	return graph
}

// mirroredReport returns the report that a broker would make if its links were as the others report them.
func (s *snapshot) mirroredReport(id samsa.BrokerID) *connectivity.Report {
	var r connectivity.Report
	for _, b := range s.Brokers {
		if b.Status == nil {
			continue
		}
		if slices.Contains(b.Status.Unreachable, id) {
			r.Unreachable = append(r.Unreachable, b.ID)
		}
		if slices.Contains(b.Status.Stalled, id) {
			r.Stalled = append(r.Stalled, b.ID)
		}
	}
	return &r
}

// isCutOff reports whether broken links leave the leader of p with too few replicas to commit.
func (s *snapshot) isCutOff(links connectivity.Graph, p *Partition) bool {
	return links.HasFaults() && links.IsCutOff(p.Leader, s.liveBrokers(p.Replicas), p.MinISR)
}

func (s *snapshot) liveBrokers(ids []samsa.BrokerID) []samsa.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id samsa.BrokerID) bool { return !s.isLive(id) })
}

// describeBrokenLinks returns a sentence about the followers that cannot reach their leaders in set, or "".
func (s *snapshot) describeBrokenLinks(links connectivity.Graph, set partitionSet) string {
	var clauses []string
	for _, leader := range s.Brokers {
		followers := slices.Sorted(slices.Values(links.UnableToReach(leader.ID, s.liveBrokers(set.followers[leader.ID]))))
		if len(followers) > 0 {
			clauses = append(clauses, fmt.Sprintf("%s cannot fetch from broker %d", nameBrokers(followers), leader.ID))
		}
	}
	if len(clauses) == 0 {
		return ""
	}
	text := strings.Join(clauses, ", and ")
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

// isolatedLeaderRemedy returns the further sentences of a remedy for unreachable leaders that are alone in
// an ISR, or "". The controller leaves that decision to an operator, because such a leader may hold hours of
// records that it has acknowledged alone.
func isolatedLeaderRemedy(leaders map[samsa.BrokerID]bool) string {
	if len(leaders) == 0 {
		return ""
	}
	return fmt.Sprintf(" If you cannot fix the links, stop %s, so that another replica takes over. "+
		"That loses the records that only the leader has acknowledged, with AcksLeader.", nameBrokers(slices.Sorted(maps.Keys(leaders))))
}
