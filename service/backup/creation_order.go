package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// A StartLatest group reads all records of a topic that is younger than itself. So a point has the metadata
// offsets at which topics and groups were created, and a restore reproduces their order.

// readCreationOffsets asks the coordinator of one of the groups when the topics were created. The result is
// empty if no group has an offset to compare them with, or on Apache Kafka.
func readCreationOffsets(ctx context.Context, r *cluster.Router, commits []archive.Commit, ids []partition.UUID) (map[partition.UUID]log.Offset, error) {
	created := make(map[partition.UUID]log.Offset)
	known := slices.IndexFunc(commits, func(c archive.Commit) bool { return c.GroupCreated != 0 })
	if known < 0 || len(ids) == 0 {
		return created, nil
	}
	req := offsets.FetchRequest{Group: commits[known].Group, MemberEpoch: offsets.NoMember, Partitions: []partition.ID{}}
	for _, id := range ids {
		req.CreationOf = append(req.CreationOf, partition.ID{Topic: id})
	}
	for {
		_, changed := r.View.Changed()
		resp, err := fetchOffsets(ctx, r, req)
		behind := false
		for i, at := range resp.Created[:min(len(resp.Created), len(ids))] {
			_, exists := r.View.TopicByID(ids[i])
			created[ids[i]], behind = max(at, 0), behind || exists && at < 0
		}
		if err == nil && behind {
			err = r.Pause(ctx, changed)
		}
		if err != nil {
			return nil, fmt.Errorf("read the creation order of the topics: %w", err)
		}
		if !behind {
			return created, nil
		}
	}
}

// addCreationOffsets completes the topics of a cut. It requests only the offsets that the archive lacks.
func (d *draft) addCreationOffsets(ctx context.Context, c *cut) error {
	archived, current := d.point.TopicsByID(), c.TopicsByID()
	var missing []partition.UUID
	for id, t := range current {
		if old := archived[id]; old != nil && old.Created != 0 && d.point.Cluster == c.Cluster {
			t.Created = old.Created
		} else {
			missing = append(missing, id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	created, err := readCreationOffsets(ctx, d.router, c.Commits, missing)
	for id, at := range created {
		current[id].Created = at
	}
	return err
}

func groupCreationOffsets(commits []archive.Commit) map[string]log.Offset {
	created := make(map[string]log.Offset)
	for _, c := range commits {
		created[c.Group] = cmp.Or(created[c.Group], c.GroupCreated)
	}
	return created
}

// topicsByAge returns the topics in the order in which the restore creates them.
func (p *plan) topicsByAge() []*topicPlan {
	return slices.SortedStableFunc(slices.Values(p.topics), func(a, b *topicPlan) int { return cmp.Compare(a.Created, b.Created) })
}

// translateCreationOffsets places the group of each commit between the same topics as in the archived cluster.
func (p *plan) translateCreationOffsets(ctx context.Context, commits []archive.Commit) error {
	byAge := p.topicsByAge()
	ids := make([]partition.UUID, len(byAge))
	for i, t := range byAge {
		ids[i] = t.id
	}
	created, err := readCreationOffsets(ctx, p.router, commits, ids)
	if err != nil {
		return err
	}
	for _, t := range byAge {
		t.created = created[t.id]
	}
	groups := groupCreationOffsets(commits)
	for i, c := range commits {
		switch older := sort.Search(len(byAge), func(j int) bool { return byAge[j].Created > groups[c.Group] }); {
		case groups[c.Group] == 0:
		case older > 0:
			commits[i].GroupCreated = byAge[older-1].created
		default:
			commits[i].GroupCreated = max(byAge[0].created-1, 0)
		}
	}
	return nil
}
