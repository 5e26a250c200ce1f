package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// evaluateServiceLimits reports the usage of the limits that Apps and handlers advertise in their groups.
func (s *snapshot) evaluateServiceLimits() {
	s.evaluateJobIDs()
	s.evaluateStateKeys()
}

// jobUsage is the number of IDs that an App would hold if it delivered the jobs of all its topics.
type jobUsage struct {
	samsa.LimitStatus
	largestTopic string
	largestIDs   int64
}

// jobUsages returns the usage of each App, the nearest to its limit first.
func (s *snapshot) jobUsages() []jobUsage {
	byApp := make(map[scheduler.Instance]jobUsage)
	for _, g := range s.Groups {
		for _, p := range g.Partitions {
			topic, role := topics.ParseName(p.Topic)
			if role != topics.JobCommands || g.Name != topics.SchedulerGroup(topic) {
				continue
			}
			summary, _ := jobtable.ParseMetadata(p.Metadata)
			for _, app := range scheduler.InstancesOf(g.Members) {
				u := byApp[app]
				u.LimitStatus = samsa.LimitStatus{Name: limits.JobIDs.Name, Used: u.Used + summary.IDs, Max: app.MaxIDs}
				if summary.IDs > u.largestIDs {
					u.largestTopic, u.largestIDs = topic, summary.IDs
				}
				byApp[app] = u
			}
		}
	}
	return slices.SortedFunc(maps.Values(byApp), func(a, b jobUsage) int {
		return cmp.Or(compareUsage(b.LimitStatus, a.LimitStatus), cmp.Compare(a.largestTopic, b.largestTopic))
	})
}

func (s *snapshot) evaluateJobIDs() {
	reported := make(map[string]bool) // the instances of one service share a problem
	for _, u := range s.jobUsages() {
		s.addServiceLimit(u.LimitStatus)
		if !limits.IsNear(u.Used, u.Max) || reported[u.largestTopic] {
			continue
		}
		reported[u.largestTopic] = true
		s.add(Problem{
			Kind: NearLimit, Topic: u.largestTopic,
			Message: fmt.Sprintf("An App counts %d pending and remembered job IDs, of which topic %s has %d. New jobs are refused beyond %d.",
				u.Used, u.largestTopic, u.largestIDs, u.Max),
			Remedy: fmt.Sprintf("Give the App more memory, or raise %s. Each ID counts until its window ends, even if its job is canceled, so stopping a sender or shortening Topic.IDWindow helps only later. "+
				"`samsa group show %s` lists the Apps, each with its limit in its member ID.", limits.JobIDs.Setting, shellWord(topics.SchedulerGroup(u.largestTopic))),
		})
	}
}

func (s *snapshot) evaluateStateKeys() {
	for _, g := range s.Groups {
		u := s.diagnostics[g.Name].Keys
		if u.Max <= 0 {
			continue
		}
		s.addServiceLimit(samsa.LimitStatus{Name: limits.StateKeys.Name, Used: u.Used, Max: u.Max})
		if limits.IsNear(u.Used, u.Max) {
			s.add(Problem{
				Kind: NearLimit, Group: g.Name,
				Message: fmt.Sprintf("An instance of group %s counts %d keys in its states and their tables, of which this group's state has %d. Records for new keys wait beyond %d.",
					formatGroup(g.Name), u.Used, u.Keys, u.Max),
				Remedy: fmt.Sprintf("Delete unused keys with handle.DeleteState, give the instances more memory, or raise %s.", limits.StateKeys.Setting),
			})
		}
	}
}

// addServiceLimit keeps the status that is nearest to its limit, for each name.
func (s *snapshot) addServiceLimit(l samsa.LimitStatus) {
	i := slices.IndexFunc(s.ServiceLimits, func(other samsa.LimitStatus) bool { return other.Name == l.Name })
	if i < 0 {
		s.ServiceLimits = append(s.ServiceLimits, l)
	} else if compareUsage(l, s.ServiceLimits[i]) > 0 {
		s.ServiceLimits[i] = l
	}
}

// compareUsage orders by the fraction in use, and then puts the lower limit last.
func compareUsage(a, b samsa.LimitStatus) int {
	return cmp.Or(cmp.Compare(float64(a.Used)/float64(a.Max), float64(b.Used)/float64(b.Max)), cmp.Compare(b.Max, a.Max))
}
