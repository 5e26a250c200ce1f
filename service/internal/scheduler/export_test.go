package scheduler

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
)

// List returns the jobs of [VisitFirst] in the order of delivery.
func List(ctx context.Context, client *samsa.Client, topic string, limit int) (jobs []Job, err error) {
	err = VisitFirst(ctx, client, topic, limit, func(j Job) { jobs = append(jobs, j) })
	slices.SortFunc(jobs, func(a, b Job) int { return a.Order().compare(b.Order()) })
	return jobs, err
}

// RunZombie runs an owner that is never told when the consumer loses its partition.
func (s *Service) RunZombie(ctx context.Context, topic string, consumer *samsa.Consumer) error {
	c := newCandidate(s, namesOf(topic))
	ids, _ := c.lookUp(s.router)
	return c.own(ctx, consumer, ids, nil)
}
