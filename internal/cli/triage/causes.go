package triage

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

// Select returns the problems for which keep returns true, together with their causes. The order is
// that of urgency, except that a cause directly precedes the first of its symptoms.
func Select(r health.Report, keep func(Problem) bool) []Problem {
	all := byUrgency(r)
	var ofBrokers []int // only these can be causes
	for i, p := range all {
		if p.Broker != 0 {
			ofBrokers = append(ofBrokers, i)
		}
	}
	var selected []Problem
	isSelected := make([]bool, len(all))
	var add func(i int, isCause bool)
	add = func(i int, isCause bool) {
		isSelected[i] = true
		for _, cause := range ofBrokers {
			if !isSelected[cause] && explains(r, all[cause].Problem, all[i].Problem) {
				add(cause, true)
			}
		}
		all[i].IsPromoted = isCause
		selected = append(selected, all[i])
	}
	for i, p := range all {
		if !isSelected[i] && keep(p) {
			add(i, false)
		}
	}
	return selected
}

// explains reports whether the problem of a broker is a cause of symptom.
func explains(r health.Report, cause, symptom health.Problem) bool {
	switch symptom.Kind {
	case health.BrokerDown:
		return cause.Kind == health.DiskHung && cause.Broker == symptom.Broker
	case health.NoController:
		cannotVote := cause.Kind == health.BrokerDown || cause.Kind == health.DiskHung || cause.Kind == health.LostVote
		return cannotVote && slices.Contains(r.Cluster.Voters, cause.Broker)
	case health.Offline, health.BelowMinISR, health.UnderReplicated:
		return slices.ContainsFunc(symptom.Partitions, func(tp samsa.TopicPartition) bool { return disablesReplica(r, cause, tp) })
	default:
		return false
	}
}

// disablesReplica reports whether the problem of a broker takes its replica of tp out of service.
func disablesReplica(r health.Report, cause health.Problem, tp samsa.TopicPartition) bool {
	switch cause.Kind {
	case health.BrokerDown, health.DiskHung, health.DiskFull:
		return slices.Contains(replicasOf(r, tp), cause.Broker)
	case health.Damaged:
		return slices.Contains(cause.Partitions, tp)
	default:
		return false
	}
}

func replicasOf(r health.Report, tp samsa.TopicPartition) []samsa.BrokerID {
	i, ok := slices.BinarySearchFunc(r.Topics, tp.Topic, func(t health.Topic, name string) int { return cmp.Compare(t.Config.Name, name) })
	if !ok || int(tp.Partition) >= len(r.Topics[i].Partitions) {
		return nil
	}
	return r.Topics[i].Partitions[tp.Partition].Replicas
}
