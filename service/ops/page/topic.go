package page

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// topicPageData is the data of the "topic" template.
type topicPageData struct {
	Config           samsa.TopicConfig
	RecordsPerSecond float64 // records per second
	HasProblems      bool    // at least one partition has a problem
	Partitions       []partitionRow
}

type partitionRow struct {
	samsa.PartitionInfo
	RecordsPerSecond float64 // records per second, or -1 if unknown
	Problem          string  // empty if the partition is healthy
}

func (p *server) topicView(ctx context.Context, name string) (view, error) {
	info, err := p.describeTopic(ctx, name)
	if err != nil {
		return view{}, err
	}
	t := topicPageData{Config: info.Config}
	rates := p.recordRates(ctx, name, info.Partitions)
	for i, part := range info.Partitions {
		t.RecordsPerSecond += max(0, rates[i])
		row := partitionRow{part, rates[i], partitionProblem(part)}
		t.HasProblems = t.HasProblems || row.Problem != ""
		t.Partitions = append(t.Partitions, row)
	}
	return view{TemplateName: "topic", Title: "Topic " + name, AutoRefresh: true, Data: t}, nil
}

// describeTopic returns a topic's configuration and partitions. The offsets of a partition are -1
// if its leader does not respond.
func (p *server) describeTopic(ctx context.Context, name string) (samsa.TopicInfo, error) {
	infoCtx, cancel := context.WithTimeout(ctx, requestTimeout/4)
	defer cancel()
	t := p.Client.Topic(name)
	info, err := t.Info(infoCtx)
	if err == nil || !errors.Is(err, context.DeadlineExceeded) || info.Config.Name == "" {
		return info, err
	}
	// One unresponsive partition has delayed the others, so query each partition concurrently.
	retryCtx, cancel := context.WithTimeout(ctx, requestTimeout/4)
	defer cancel()
	parts := t.Partitions()
	info.Partitions = make([]samsa.PartitionInfo, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() {
			partInfo, err := part.Info(retryCtx)
			if err != nil {
				partInfo = samsa.PartitionInfo{ID: part.ID(), Start: -1, HighWatermark: -1, End: -1}
			}
			info.Partitions[i] = partInfo
		})
	}
	wg.Wait()
	return info, nil
}

// partitionProblem describes the problems of a partition, or returns "" if it is healthy.
func partitionProblem(p samsa.PartitionInfo) string {
	var all []string
	switch {
	case len(p.Replicas) == 0:
		return "does not answer"
	case p.Leader == 0:
		all = append(all, "no leader")
	case len(p.ISR) < len(p.Replicas):
		all = append(all, "a replica is not in sync")
	}
	for id, what := range p.Damage {
		all = append(all, fmt.Sprintf("copy of broker %d damaged: %s", id, what))
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

// formatRetention describes how long a topic retains its records.
func formatRetention(cfg samsa.TopicConfig) string {
	const day = 24 * time.Hour
	switch {
	case cfg.Compact:
		return "keeps the newest record of each key"
	case cfg.Retention < 0:
		return "keeps records for ever"
	case cfg.Retention%day == 0 && cfg.Retention > day:
		return fmt.Sprintf("keeps records for %d days", cfg.Retention/day)
	}
	return fmt.Sprintf("keeps records for %v", cfg.Retention)
}
