package scheduler

import (
	"context"

	"github.com/samsalog/samsa"
)

// UnlimitedCommand is like [Service.Command] for a job with a due time, but the limit on IDs does not refuse it. The
// caller must bound the number of such jobs.
func (s *Service) UnlimitedCommand(ctx context.Context, req Request) (samsa.Record, error) {
	c, command, err := s.prepare(ctx, req)
	if err != nil {
		return samsa.Record{}, err
	}
	return c.recordOf(s.router, command)
}
