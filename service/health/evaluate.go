package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/protocol"
)

// evaluate draws the conclusions from a snapshot. It does no I/O and reads no clock.
func evaluate(s snapshot) Report {
	s.evaluateQuorum()
	for _, b := range s.Brokers {
		s.evaluateBroker(b)
	}
	s.evaluatePartitions()
	s.evaluateRestores()
	s.evaluateBackups()
	s.evaluateTransactions()
	s.evaluateCoordinators()
	s.evaluateGroups()
	s.evaluatePauses()
	s.evaluateHolds()
	for _, j := range s.schedulers {
		s.evaluateJobs(j)
	}
	s.evaluateOutboxes()
	s.evaluateStates()
	s.evaluateServiceLimits()
	s.evaluateMinISR()
	s.evaluateDeclarations()
	s.mergeAbandonedGroups()
	s.evaluateLeftovers()
	s.evaluateCoverage()
	order := Kinds()
	slices.SortStableFunc(s.Problems, func(a, b Problem) int {
		return cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind))
	})
	s.Tolerance = s.tolerance()
	return s.Report
}

// add records a problem, and derives its severity and its topic.
func (s *snapshot) add(p Problem) {
	p.Severity = p.Kind.Severity()
	if n := len(p.Partitions); n > 0 && p.Partitions[0].Topic == p.Partitions[n-1].Topic {
		p.Topic = p.Partitions[0].Topic
	}
	s.Problems = append(s.Problems, p)
}

func (s *snapshot) evaluateQuorum() {
	voters := s.Cluster.Voters
	anyLive := slices.ContainsFunc(s.Brokers, func(b Broker) bool { return s.isLive(b.ID) })
	anyResponsive := slices.ContainsFunc(s.Brokers, func(b Broker) bool { return s.isResponsive(b.ID) })
	if !anyLive || !anyResponsive && s.syncErr != nil {
		s.add(Problem{
			Kind: NoLiveBroker, Message: "No broker is live: they are down, unreachable or still starting.",
			Remedy: "Start the brokers. If they are running, check their logs and the network.",
		})
	}
	if s.Cluster.Controller == 0 {
		s.add(Problem{
			Kind: NoController, Message: "There is no controller, so leaders and topics cannot change, and groups do not work.",
			Remedy: s.noControllerRemedy(),
		})
	}
	for _, id := range voters {
		if s.broker(id) == nil && anyLive {
			s.add(Problem{Kind: BrokerDown, Broker: id, Message: fmt.Sprintf("Voter %d has not registered as a broker.", id), Remedy: "Start it."})
		}
	}
	members := len(slices.DeleteFunc(slices.Clone(s.Brokers), func(b Broker) bool { return b.Drained }))
	awaited := slices.ContainsFunc(s.Brokers, func(b Broker) bool { return !b.Voter && s.lacksVote(b.ID) })
	if members >= 3 && (len(voters) == 1 || len(voters) == 2) && !awaited && s.Cluster.Controller != 0 {
		p := Problem{
			Kind: FewVoters, Message: fmt.Sprintf("The cluster has %d brokers but only %s, so one failure can leave it without a controller.", members, textfmt.Plural(len(voters), "voter")),
			Remedy: "Run `samsa voter add ID` until there are three voters.",
		}
		if command := s.missingResizeCommand(); command != "" {
			p.Remedy = fmt.Sprintf("Listing voters moves neither votes nor replicas. Run `%s`.", command)
		}
		// A recovery from a lost quorum erases a broker's address until it returns.
		if slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.Fenced && b.Addr == "" && !b.Drained }) {
			p.Remedy = "Start the brokers that have been away since the recovery. Former voters get their votes back by themselves, unless self-healing is disabled."
		}
		s.add(p)
	}
}

// missingResizeCommand returns the resize for which a broker waits that is listed as a voter, or "".
func (s *snapshot) missingResizeCommand() string {
	for _, b := range s.Brokers {
		if b.Status == nil {
			continue
		}
		if command, ok := protocol.ParseListedVoterProblem(b.Status.QuorumProblem); ok {
			return command
		}
	}
	return ""
}

// noControllerRemedy distinguishes voters that are down from those that have lost their directories.
func (s *snapshot) noControllerRemedy() string {
	voters := s.Cluster.Voters
	lost := slices.DeleteFunc(slices.Clone(voters), func(id samsa.BrokerID) bool { return !s.lacksVote(id) })
	if len(lost) > 0 && len(voters)-len(lost) <= len(voters)/2 {
		return fmt.Sprintf("Waiting does not help: %s started without the directory that holds the vote, and the other voters are no majority. "+
			"Restart with those directories if they are intact. Otherwise stop all brokers, and run `samsa recover` on the surviving directories.", nameBrokers(lost))
	}
	return fmt.Sprintf("Start more than half of the voters (%s). If their directories are lost for good, stop all brokers and run `samsa recover`.",
		cmp.Or(formatBrokers(voters), "none is known"))
}

// evaluateCoverage reports the parts of the cluster that the check has not seen.
func (s *snapshot) evaluateCoverage() {
	s.evaluatePermissions()
	if s.syncErr != nil && s.Cluster.Controller != 0 {
		s.add(Problem{
			Kind: Unchecked, Broker: s.Cluster.Controller,
			Message: fmt.Sprintf("The controller, broker %d, did not confirm the metadata, so this report may be out of date: %v.", s.Cluster.Controller, s.syncErr),
			Remedy:  "Check again. If this persists, check the broker's log and the network.",
		})
	}
	for _, b := range s.Brokers {
		p := Problem{Kind: Unchecked, Broker: b.ID, Message: fmt.Sprintf("The vote, disk, certificate and replicas of broker %d are unknown: %s.", b.ID, b.Error)}
		switch err := s.statusErrs[b.ID]; {
		case !s.isLive(b.ID): // reported as down
			continue
		case errors.Is(err, samsa.ErrUnsupported):
			p.Remedy = "Upgrade the broker. For Apache Kafka, use its own monitoring."
		case errors.Is(err, samsa.ErrDenied): // see evaluatePermissions
			continue
		case err != nil:
			p.Remedy = "Check again. If this persists, check that the broker runs and that this client can reach " + cmp.Or(b.Addr, "it") + "."
		case b.Status.DiskFree < 0 && b.Status.DiskWait >= slowDiskWait && !isDiskHung(b):
			p.Message, p.Remedy = fmt.Sprintf("The disk of broker %d was too slow to report its free space.", b.ID), "Check again. If this persists, check the disk."
		default:
			continue
		}
		s.add(p)
	}
	const groupRemedy = "Fix the other problems first, and check that this client may describe the groups and read their topics."
	if s.GroupsError != "" {
		s.add(Problem{Kind: Unchecked, Message: fmt.Sprintf("The consumer groups could not be listed: %s.", s.GroupsError), Remedy: groupRemedy})
	} else if s.TransactionsError != "" { // they have the same coordinators, so one problem is enough
		s.add(Problem{
			Kind: Unchecked, Message: fmt.Sprintf("The transactions could not be listed: %s.", strings.TrimPrefix(s.TransactionsError, "samsa: ")),
			Remedy: "Fix the other problems first, and check that this client may describe the cluster.",
		})
	}
	failed := slices.DeleteFunc(slices.Clone(s.Groups), func(g Group) bool { return g.Error == "" || s.deniedGroups[g.Name] })
	if len(failed) > 0 {
		names := formatList(failed, func(g Group) string { return formatGroup(g.Name) })
		p := Problem{
			Kind: Unchecked, Remedy: groupRemedy,
			Message: fmt.Sprintf("%s could not be checked completely (%s): %s.", textfmt.Plural(len(failed), "group"), names, strings.TrimPrefix(failed[0].Error, "samsa: ")),
		}
		if len(failed) == 1 {
			p.Group = failed[0].Name
		}
		s.add(p)
	}
}
