package trim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A groupCache serves one round, for all topics. It describes each group and lists the groups at most once, and only
// on demand. It is safe for concurrent use.
type groupCache struct {
	ctx    context.Context // of the round
	router *cluster.Router
	all    func() ([]reader, error)

	mu     sync.Mutex
	byName map[string]func() (reader, error)
}

func newGroupCache(ctx context.Context, router *cluster.Router) *groupCache {
	c := &groupCache{ctx: ctx, router: router, byName: make(map[string]func() (reader, error))}
	c.all = once(c.search)
	return c
}

// named returns the groups that a target names.
func (c *groupCache) named(target Target, topic partition.Topic) (readers []reader, _ error) {
	for _, name := range target.Groups {
		r, err := c.get(name)
		if err != nil {
			return nil, err
		}
		if _, isProcess := c.router.View.Topic(topics.InboxTopic(name)); isProcess && !r.reads(topic) && target.Public {
			if r, err = c.get(topics.InputGroup(name)); err != nil {
				return nil, err
			}
		}
		readers = append(readers, r)
	}
	return readers, nil
}

// readersOf returns all groups of the cluster that read a topic.
func (c *groupCache) readersOf(topic partition.Topic) ([]reader, error) {
	all, err := c.all()
	return slices.DeleteFunc(slices.Clone(all), func(r reader) bool { return !r.reads(topic) }), err
}

func (c *groupCache) search() ([]reader, error) {
	names, err := c.router.Groups().AllNames(c.ctx)
	if err != nil {
		return nil, fmt.Errorf("search for other groups: %w", err)
	}
	return parallel.Map(c.ctx, names, func(_ context.Context, name string) (reader, error) {
		r, err := c.get(name)
		return r, err
	})
}

func (c *groupCache) get(name string) (reader, error) {
	c.mu.Lock()
	if c.byName[name] == nil {
		c.byName[name] = once(func() (reader, error) { return c.describe(name) })
	}
	describe := c.byName[name]
	c.mu.Unlock()
	r, err := describe()
	if err != nil {
		return r, fmt.Errorf("group %q: %w", name, err)
	}
	return r, nil
}

func (c *groupCache) describe(name string) (reader, error) {
	info, err := c.router.Groups().DescribeReader(c.ctx, name)
	if errors.Is(err, partition.UnknownGroup) {
		return reader{name: name}, nil
	}
	if err != nil || len(info.Members) > 0 || info.Share {
		return newReader(name, info, nil), err
	}
	// Without a subscription, a commit in an open transaction may be the only sign that the group reads a topic.
	resp, err := c.router.FetchOffsets(c.ctx, offsets.FetchRequest{Group: name, MemberEpoch: offsets.NoMember})
	if err == nil && resp.Code != partition.OK {
		err = resp.Code
	}
	info.Commits = resp.Partitions
	return newReader(name, info, resp.Pending), err
}

// once is like [sync.OnceValues], but other callers wait on a channel. f makes requests, and a wait for a mutex
// would stop the clock of a synctest bubble.
func once[T any](f func() (T, error)) func() (T, error) {
	turn := make(chan struct{}, 1)
	f = sync.OnceValues(f)
	return func() (T, error) {
		turn <- struct{}{}
		defer func() { <-turn }()
		return f()
	}
}
