package page

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/samsalog/samsa"
)

// overviewPageData is the data of the "overview" template.
type overviewPageData struct {
	Info        samsa.ClusterInfo
	LocalBroker samsa.BrokerID // ID of this process's broker, or 0 if there is none
	FreeBytes   int64          // free disk space of that broker in bytes, or 0 if unknown
	Problems    []clusterProblem
	Filter      string // substring by which topics and groups are filtered
	Topics      truncatedNameList
	Groups      truncatedNameList
	GroupsErr   error
}

// maxListedNames is the maximum number of topics, and of groups, in the overview.
const maxListedNames = 500

type truncatedNameList struct {
	Names        []string
	OmittedCount int // number of matching names that are omitted
}

func filterNames(part string, all []string) truncatedNameList {
	all = slices.DeleteFunc(all, func(name string) bool { return !strings.Contains(name, part) })
	n := min(len(all), maxListedNames)
	return truncatedNameList{all[:n], len(all) - n}
}

// A clusterProblem is a warning about the cluster's health.
type clusterProblem struct {
	Text         string
	Topics       []affectedTopic // the first 20 affected topics
	OmittedCount int             // number of affected topics that are omitted
}

// An affectedTopic summarizes the partitions of one topic that have a problem.
type affectedTopic struct {
	Topic          string
	FirstPartition samsa.PartitionID
	PartitionCount int
}

func (p *server) overviewView(ctx context.Context, find string) view {
	o := overviewPageData{Filter: find}
	var wg sync.WaitGroup
	wg.Go(func() { o.Info = p.Client.Cluster() })
	wg.Go(func() {
		if p.Broker == nil {
			return
		}
		o.LocalBroker = p.Broker.ID()
		if use := p.Broker.Stats().Disk; use != nil {
			o.FreeBytes = use.Free
		}
	})
	wg.Go(func() { o.Topics = filterNames(find, p.Client.Topics()) })
	wg.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout/2)
		defer cancel()
		groups, err := p.Client.Groups(ctx)
		o.Groups, o.GroupsErr = filterNames(find, groups), err
	})
	wg.Wait()
	o.Problems = clusterProblems(o.Info)
	return view{TemplateName: "overview", Title: "Cluster", AutoRefresh: true, Data: o}
}

func clusterProblems(info samsa.ClusterInfo) []clusterProblem {
	var all []clusterProblem
	if info.Controller == 0 {
		all = append(all, clusterProblem{Text: "There is no controller. Start more than half of the voters."})
	}
	for _, s := range []struct {
		text string
		all  []samsa.TopicPartition
	}{
		{"No leader. Start the brokers of these partitions:", info.Offline},
		{"Too few replicas in sync, so writes fail:", info.BelowMinISR},
		{"A replica is not in sync:", info.UnderReplicated},
	} {
		if len(s.all) == 0 {
			continue
		}
		topics := groupByTopic(s.all)
		n := min(len(topics), 20)
		all = append(all, clusterProblem{s.text, topics[:n], len(topics) - n})
	}
	return all
}

// groupByTopic summarizes partitions by topic. They must be sorted by topic.
func groupByTopic(parts []samsa.TopicPartition) []affectedTopic {
	var all []affectedTopic
	for _, p := range parts {
		if n := len(all); n == 0 || all[n-1].Topic != p.Topic {
			all = append(all, affectedTopic{p.Topic, p.Partition, 0})
		}
		all[len(all)-1].PartitionCount++
	}
	return all
}

// formatBrokerState describes a broker's state in a few words.
func formatBrokerState(b samsa.BrokerInfo) string {
	words := []string{"live"}
	if b.Fenced || b.Silent {
		words[0] = "away"
	}
	for _, s := range []struct {
		set  bool
		word string
	}{{b.Stopping, "stopping"}, {b.Full, "disk full"}, {b.VoterOnly, "voter only"}} {
		if s.set {
			words = append(words, s.word)
		}
	}
	return strings.Join(words, ", ")
}

func formatBrokerIDs(brokers []samsa.BrokerID) string { return strings.Trim(fmt.Sprint(brokers), "[]") }
