package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/replica/connectivity"
)

// repairRemedy says what to do about a partition without an intact replica. The restore comes first,
// because a repair drops records that an archive still has.
func (s *snapshot) repairRemedy() string {
	archive := "ARCHIVE"
	if names := slices.Collect(maps.Keys(s.mergeBackups())); len(names) == 1 && !strings.Contains(names[0], "://") { // a URL needs another program
		_, archive = formatArchive(names[0])
	}
	restore := "stop the broker, move its directory DIR aside, and run `samsa backup restore " + archive + " -dir DIR -adopt`"
	if len(s.Brokers) > 1 {
		restore = "stop all brokers, move their directories aside, start them without the application, and run `samsa backup restore " + archive + " -adopt`"
	}
	return "No intact replica is left. If this problem persists and you have a current backup of all topics, " + restore + ". " +
		"Otherwise stop the broker, and run `samsa repair` on the partition's directory, which drops all records from the damage on. " +
		"`samsa topic show TOPIC` describes the damage."
}

// A partitionSet collects the partitions that have the same trouble.
type partitionSet struct {
	partitions []samsa.TopicPartition
	missing    map[samsa.BrokerID]bool             // the brokers whose replicas are not in sync
	followers  map[samsa.BrokerID][]samsa.BrokerID // by leader
}

func (set *partitionSet) add(tp samsa.TopicPartition, p *Partition, missing []samsa.BrokerID) {
	set.partitions = append(set.partitions, tp)
	if set.missing == nil {
		set.missing = make(map[samsa.BrokerID]bool)
		set.followers = make(map[samsa.BrokerID][]samsa.BrokerID)
	}
	for _, id := range missing {
		set.missing[id] = true
	}
	for _, id := range p.Replicas {
		if id != p.Leader && !slices.Contains(set.followers[p.Leader], id) {
			set.followers[p.Leader] = append(set.followers[p.Leader], id)
		}
	}
}

// evaluatePartitions reports each unhealthy partition once, under its worst trouble.
func (s *snapshot) evaluatePartitions() {
	var corrupt, offline, belowMinISR, cutOff, underReplicated partitionSet
	links := s.linkGraph()
	isolatedLeaders := make(map[samsa.BrokerID]bool)
	var single []samsa.TopicPartition
	for i := range s.Topics {
		t := &s.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			tp, missing := samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID}, s.outOfSync(p)
			switch {
			case !s.isLive(p.Leader) && s.isDamagedEverywhere(tp, p):
				corrupt.add(tp, p, missing)
			case !s.isLive(p.Leader):
				offline.add(tp, p, missing)
			case countFunc(p.ISR, s.isLive) < p.MinISR:
				belowMinISR.add(tp, p, missing)
				if len(p.ISR) == 1 && s.isCutOff(links, p) {
					isolatedLeaders[p.Leader] = true
				}
			case s.isCutOff(links, p):
				cutOff.add(tp, p, missing)
			case len(missing) > 0:
				underReplicated.add(tp, p, missing)
			}
			if len(p.Replicas) == 1 {
				single = append(single, tp)
			}
		}
	}
	s.addPartitions(Offline, corrupt, "No leader, because every replica is corrupt,", s.repairRemedy())
	s.addPartitions(Offline, offline, "No leader, so no reads or writes,", s.catchUpRemedy(offline)+
		" If the complete replicas are lost for good, `samsa partition elect-unclean TOPIC/N` elects an incomplete one, which loses records.")
	s.addPartitions(BelowMinISR, belowMinISR, "Writes fail, because fewer than MinISR replicas are in sync,",
		s.rejoinRemedy(links, belowMinISR)+isolatedLeaderRemedy(isolatedLeaders))
	s.addPartitions(LeaderCutOff, cutOff, "Writes cannot commit, because too few replicas can fetch from the leader,",
		s.describeBrokenLinks(links, cutOff)+" "+linkRemedy)
	s.addPartitions(UnderReplicated, underReplicated, "A replica is not in sync", s.rejoinRemedy(links, underReplicated))
	s.evaluateSingleReplicas(single)
}

// outOfSync returns the replicas that should be in sync and are not. One that a reassignment is
// adding is expected to lag.
func (s *snapshot) outOfSync(p *Partition) (ids []samsa.BrokerID) {
	for _, id := range p.Replicas {
		if inSync := slices.Contains(p.ISR, id) && s.isLive(id); !inSync && !slices.Contains(p.Adding, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *snapshot) isDamagedEverywhere(tp samsa.TopicPartition, p *Partition) bool {
	return !slices.ContainsFunc(p.Replicas, func(id samsa.BrokerID) bool { return s.damage(id, tp) == "" })
}

func (s *snapshot) addPartitions(kind Kind, set partitionSet, trouble, remedy string) {
	if n := len(set.partitions); n > 0 {
		message := fmt.Sprintf("%s in %s: %s.", trouble, textfmt.Plural(n, "partition"), formatPartitions(set.partitions))
		s.add(Problem{Kind: kind, Partitions: set.partitions, Message: message, Remedy: remedy})
	}
}

// rejoinRemedy is catchUpRemedy for partitions with a leader, where waiting does not help if a link is broken.
func (s *snapshot) rejoinRemedy(links connectivity.Graph, set partitionSet) string {
	broken := s.describeBrokenLinks(links, set)
	if broken == "" {
		return s.catchUpRemedy(set)
	}
	return broken + " " + linkRemedy + " " + s.catchUpRemedy(set)
}

// catchUpRemedy says how to get the missing replicas back in sync.
func (s *snapshot) catchUpRemedy(set partitionSet) string {
	missing := slices.Sorted(maps.Keys(set.missing))
	if down := slices.DeleteFunc(slices.Clone(missing), s.isRunning); len(down) > 0 {
		return fmt.Sprintf("Start %s.", nameBrokers(down))
	}
	if len(missing) == 0 { // only replicas that a reassignment adds
		return "Wait for the reassignment, and check that its brokers are running."
	}
	return fmt.Sprintf("Wait for %s to catch up, and check the logs, disks and network if that does not happen.", nameBrokers(missing))
}

func (s *snapshot) evaluateSingleReplicas(single []samsa.TopicPartition) {
	var members []samsa.BrokerID
	hosts := 0
	for _, b := range s.Brokers {
		if b.Drained || !s.isLive(b.ID) && b.Replicas == 0 && !b.Voter {
			continue
		}
		members = append(members, b.ID) // a resize drains any broker that it does not list
		if !b.VoterOnly {
			hosts++
		}
	}
	if len(single) == 0 || hosts < 2 {
		return
	}
	topics := slices.CompactFunc(internalLast(single), func(a, b samsa.TopicPartition) bool { return a.Topic == b.Topic })
	s.add(Problem{
		Kind: SingleReplica, Partitions: single,
		Message: fmt.Sprintf("The loss of one disk would lose records of %s with a single replica: %s.",
			textfmt.Plural(len(topics), "topic"), formatList(topics, func(tp samsa.TopicPartition) string { return tp.Topic })),
		Remedy: fmt.Sprintf("Add replicas with `samsa resize %s -raise-replicas`.", formatBrokers(members)),
	})
}
