package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// positionRequestTimeout bounds how long an unavailable coordinator delays a broker's cleanup. It
// applies to each group, so that any number of them can be asked.
const positionRequestTimeout = 5 * time.Second

// SlowestPositions describes each group once, and returns the lowest positions. logEnd returns the
// present end of a partition's log, or false if the caller needs no unhandled offset for it.
func (gc GroupClient) SlowestPositions(ctx context.Context, logEnd func(partition.ID) (log.Offset, bool)) (group.Positions, error) {
	listCtx, cancel := context.WithTimeout(ctx, positionRequestTimeout)
	defer cancel()
	names, err := gc.Names(listCtx)
	if err != nil {
		return group.Positions{}, err
	}
	var mu sync.Mutex
	slowest := group.Positions{Unread: make(map[partition.ID]log.Offset), Unhandled: make(map[partition.ID]group.Position)}
	err = parallel.Do(ctx, names, func(ctx context.Context, name string) error {
		unread, unhandled, err := gc.positionsOf(ctx, name, logEnd)
		if err != nil {
			return fmt.Errorf("group %q: %w", name, err)
		}
		mu.Lock()
		defer mu.Unlock()
		for id, offset := range unread {
			if other, ok := slowest.Unread[id]; !ok || offset < other {
				slowest.Unread[id] = offset
			}
		}
		for id, offset := range unhandled {
			other, ok := slowest.Unhandled[id]
			if !ok || cmp.Or(cmp.Compare(offset, other.Offset), cmp.Compare(name, other.Group)) < 0 {
				slowest.Unhandled[id] = group.Position{Group: name, Offset: offset}
			}
		}
		return nil
	})
	return slowest, err
}

// positionsOf returns one group's share of [group.Positions].
func (gc GroupClient) positionsOf(ctx context.Context, name string, logEnd func(partition.ID) (log.Offset, bool)) (unread, unhandled map[partition.ID]log.Offset, _ error) {
	ctx, cancel := context.WithTimeout(ctx, positionRequestTimeout)
	defer cancel()
	info, err := gc.Describe(ctx, name)
	if errors.Is(err, partition.UnknownGroup) { // deleted since it was listed
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	unhandled = make(map[partition.ID]log.Offset)
	for id, first := range info.FirstUnhandled(gc.router.View) {
		end, wanted := logEnd(id)
		if !wanted {
			continue
		}
		t, _ := gc.router.View.TopicByID(id.Topic)
		offset := gc.router.Gaps().GroupPosition(ctx, id, first.Offset, info.StartTime)
		// After an unclean election, the group returns to the first record that has replaced a lost one.
		offset, err = gc.router.ValidateOffset(ctx, t.Config.Name, id, offset, first.Epoch)
		if err != nil {
			return nil, nil, err
		}
		if offset > end { // the group starts over
			offset = 0
		}
		unhandled[id] = offset
	}
	return gc.unreadOffsets(info), unhandled, nil
}

// unreadOffsets returns a group's position in each partition of the topics that it has commits for or
// subscribes to. Without a commit, that is 0.
func (gc GroupClient) unreadOffsets(info group.Info) map[partition.ID]log.Offset {
	positions := make(map[partition.ID]log.Offset)
	addTopic := func(t partition.Topic, exists bool) {
		if _, added := positions[partition.ID{Topic: t.ID}]; exists && !added {
			for p := range partition.PartitionID(len(t.Partitions)) {
				positions[partition.ID{Topic: t.ID, Partition: p}] = 0
			}
		}
	}
	for _, m := range info.Members {
		for _, name := range m.Topics {
			addTopic(gc.router.View.Topic(name))
		}
	}
	for _, c := range info.Commits {
		addTopic(gc.router.View.TopicByID(c.ID.Topic))
		positions[c.ID] = c.Commit.Offset
	}
	return positions
}
