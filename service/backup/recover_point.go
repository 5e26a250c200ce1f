package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// maxPartialTime is how far the last complete point may be behind a partial one before Recover
// leaves the choice between them to an operator.
const maxPartialTime = time.Hour

// restoreNewest chooses the point that Recover restores, restores it, and adopts the archive.
func (s *site) restoreNewest(ctx context.Context) (Report, error) {
	if err := s.checkCompletePointIsRecent(ctx); err != nil {
		return Report{}, err
	}
	return s.restore(ctx, RestoreConfig{Adopt: true, Progress: s.progressLogger()})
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
