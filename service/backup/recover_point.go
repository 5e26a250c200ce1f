package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// Beyond these limits, Recover leaves the choice between a complete point and later partial ones to an operator.
const (
	// maxPartialTime limits the work that the groups repeat.
	maxPartialTime = time.Hour
	// maxOmittedTime limits the archived records that are left out. It covers a cluster whose brokers fail
	// one after the other.
	maxOmittedTime = time.Minute
)

// restoreNewest chooses the point that Recover restores, restores it, and adopts the archive.
func (s *site) restoreNewest(ctx context.Context) (Report, error) {
	if err := s.checkCompletePointIsRecent(ctx); err != nil {
		return Report{}, err
	}
	cfg := RestoreConfig{Adopt: true, Progress: s.progressLogger()}
	if s.head.header.Behind > maxOmittedTime {
		p, err := s.plan(ctx, cfg)
		if err == nil {
			err = p.checkOmissionIsSmall(ctx)
		}
		if err != nil {
			return Report{}, s.withUsablePoint(ctx, err, cfg.Progress)
		}
	}
	return s.restore(ctx, cfg)
}

// checkOmissionIsSmall fails if the plan leaves out more than the records of one interrupted upload.
func (p *plan) checkOmissionIsSmall(ctx context.Context) error {
	if len(p.omitted) == 0 {
		return nil
	}
	if !p.later.Blocked {
		if first, err := p.header(ctx, p.point.Number+1); err != nil || p.later.Time.Sub(first.Time) <= maxOmittedTime {
			return err
		}
	}
	return fmt.Errorf("%w: the newest usable point is %v, with %d records; the points up to %v, with %d records, are partial, and %w; "+
		"restore one of the two with RestoreConfig.Point, and the later one also with RestoreConfig.Partial",
		ErrIncomplete, pointOf(p.point.Header), p.point.Records, pointOf(p.later.Header), p.later.Records, p.obstacle)
}

func (s *site) checkCompletePointIsRecent(ctx context.Context) error {
	newest := s.head.header
	if newest.Behind <= maxPartialTime {
		return nil
	}
	// Restore reports any error of this read.
	if complete, err := s.header(ctx, newest.LastComplete); err == nil {
		return fmt.Errorf("%w: object %s, point %v, is partial, and the newest usable point is %v; restore one of them with RestoreConfig.Point",
			ErrIncomplete, archive.PointName(newest.Number), pointOf(newest), pointOf(complete))
	}
	return nil
}
