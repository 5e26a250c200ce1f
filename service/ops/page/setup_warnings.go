package page

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/acl/exposure"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/share"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/health"
)

// These mistakes in a cluster's setup are not in the health report, on which exit codes and alerts depend.
const (
	listedVoterKind    health.Kind = "listed_voter"
	defeatedDenialKind health.Kind = "defeated_denial"
)

const policyTimeout = time.Second

// addSetupWarnings adds the page's own warnings to the problems, which stay sorted by severity.
func (s *snapshot) addSetupWarnings(ctx context.Context, client *samsa.Client) {
	voters := listedVoterWarnings(s.Brokers)
	if len(voters) > 0 { // the advice says less about the same cause
		s.Problems = slices.DeleteFunc(s.Problems, func(p health.Problem) bool { return p.Kind == health.FewVoters })
	}
	s.Problems = slices.Concat(s.Problems, voters, s.defeatedDenialWarnings(ctx, client))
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

// defeatedDenialWarnings returns nothing to a client that may not read the ACLs.
func (s *snapshot) defeatedDenialWarnings(ctx context.Context, client *samsa.Client) (all []health.Problem) {
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	policy, err := unexported.Router(client).MetadataPolicy(ctx)
	if err != nil || !policy.Enforced() {
		return nil
	}
	var groups []exposure.Group
	for _, g := range s.Groups {
		group := exposure.Group{Name: g.Name, Share: g.Assignor == share.AssignorName}
		for _, lag := range g.Lags {
			group.Sources = append(group.Sources, lag.Topic)
		}
		groups = append(groups, group)
	}
	topicExists := func(name string) bool {
		_, ok := findByName(s.Topics, name, func(t health.Topic) string { return t.Config.Name })
		return ok
	}
	for _, e := range exposure.Find(policy, groups, topicExists) {
		all = append(all, health.Problem{
			Kind: defeatedDenialKind, Severity: health.Warning, Topic: e.Source, Group: e.Group,
			Message: e.Message() + ".", Remedy: fmt.Sprintf("Run `%s`.", e.Command()),
		})
	}
	return all
}
