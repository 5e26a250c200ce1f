package health

import (
	"fmt"
	"slices"
)

// abandonedGroupProblems has the wording for a problem that several abandoned groups share.
var abandonedGroupProblems = []struct {
	kind              Kind
	predicate, remedy string
}{
	{StalledGroup, "are stalled", "Start their consumers. If they are no longer used, not even as a FormerGroup, run `samsa group delete GROUP`, or set Config.GroupExpiry (-group-expiry) on the brokers."},
	{DeadLetters, "have dead letters", "Find the cause with `samsa dead list GROUP`, then use `samsa dead send-back` or `samsa dead drop`."},
	{MinISRMismatch, "have handler topics with another MinISR than their sources", "Start their handlers, which log the remedy, or run `samsa group delete GROUP`."},
}

// mergeAbandonedGroups leaves one problem of each kind for all groups that have no members, and are
// stalled or have long committed nothing. It names the most recently active ones, because those are the
// likeliest to be down by accident.
func (s *snapshot) mergeAbandonedGroups() {
	for _, shared := range abandonedGroupProblems {
		affected, merged := make(map[string]bool), make(map[string]bool)
		for _, p := range s.Problems {
			if p.Kind == shared.kind {
				affected[p.Group] = true
			}
		}
		var groups []Group
		for _, g := range s.Groups {
			if affected[g.Name] && len(g.Members) == 0 && (g.Stalled || !g.LastCommit.IsZero() && s.Time.Sub(g.LastCommit) >= s.stallAfter) {
				groups, merged[g.Name] = append(groups, g), true
			}
		}
		if len(groups) < 2 {
			continue
		}
		s.Problems = slices.DeleteFunc(s.Problems, func(p Problem) bool { return p.Kind == shared.kind && merged[p.Group] })
		p := Problem{Kind: shared.kind, Remedy: shared.remedy}
		for _, g := range groups {
			p.Groups = append(p.Groups, g.Name)
		}
		slices.SortStableFunc(groups, func(a, b Group) int { return b.LastCommit.Compare(a.LastCommit) })
		names := formatList(groups, func(g Group) string { return formatGroup(g.Name) })
		p.Message = fmt.Sprintf("%d groups have no members and %s: %s.", len(groups), shared.predicate, names)
		s.add(p)
	}
}
