package page

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/service/health"
)

// This mistake in a cluster's setup is not in the health report, on which exit codes and alerts depend.
const listedVoterKind health.Kind = "listed_voter"

// addSetupWarnings adds the page's own warnings to the problems, which stay sorted by severity.
func (s *snapshot) addSetupWarnings() {
	voters := listedVoterWarnings(s.Brokers)
	if len(voters) > 0 { // the advice says less about the same cause
		s.Problems = slices.DeleteFunc(s.Problems, func(p health.Problem) bool { return p.Kind == health.FewVoters })
	}
	s.Problems = slices.Concat(s.Problems, voters)
	slices.SortStableFunc(s.Problems, func(a, b health.Problem) int { return int(b.Severity - a.Severity) })
}

func listedVoterWarnings(brokers []health.Broker) (all []health.Problem) {
	for _, b := range brokers {
		if b.Status == nil {
			continue
		}
		if command, ok := protocol.ParseListedVoterProblem(b.Status.QuorumProblem); ok {
			all = append(all, health.Problem{
				Kind: listedVoterKind, Severity: health.Warning, Broker: b.ID,
				Message: fmt.Sprintf("Broker %d is listed as a voter, but has no vote: the list only forms a new cluster, and moves neither votes nor replicas.", b.ID),
				Remedy:  fmt.Sprintf("Run `%s`.", command),
			})
		}
	}
	return all
}
