package handle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// commitOften commits until ctx ends.
func (r *runner) commitOften(ctx context.Context) {
	ticker := time.NewTicker(r.cfg.Consumer.CommitInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if err := r.commit(ctx); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Debug("commit failed", "group", r.cfg.Group, "error", err)
		}
	}
}

// A due is the position of a partition, and the version of the window that it describes.
type due struct {
	share    *share
	position samsa.Position
	version  int
}

// commit commits the positions of partitions, or of all, if they have changed. It takes the
// positions when its turn has come. So an older one never replaces a newer one.
func (r *runner) commit(ctx context.Context, shares ...*share) error {
	r.commits <- struct{}{}
	defer func() { <-r.commits }()
	all := r.due(shares)
	if len(all) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	err := r.send(ctx, all...)
	if errors.Is(err, samsa.ErrNotAssigned) && len(all) > 1 { // nothing was committed
		var errs []error
		for _, d := range all {
			errs = append(errs, r.send(ctx, d))
		}
		err = errors.Join(errs...)
	}
	switch {
	case err == nil:
		r.limit = commitLimit
	case !errors.Is(err, context.Canceled):
		r.limit = min(2*r.limit, r.cfg.Consumer.RebalanceTimeout)
	}
	return err
}

// due returns what there is to commit, in the order of topics and partitions.
func (r *runner) due(shares []*share) (all []due) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(shares) == 0 {
		for _, s := range r.shares {
			shares = append(shares, s)
		}
	}
	now := time.Now()
	for _, s := range shares {
		if s.gone || s.committed == s.window.Version() {
			continue
		}
		if pos := s.window.Position(now); pos.Offset >= 0 {
			all = append(all, due{s, pos, s.window.Version()})
		}
	}
	slices.SortFunc(all, func(a, b due) int {
		return cmp.Or(strings.Compare(a.share.place.Topic, b.share.place.Topic), cmp.Compare(a.share.place.Partition, b.share.place.Partition))
	})
	return all
}

// send makes one commit. If it is for one partition that this member does not have any more, the
// partition is dropped. OnLost does not name a partition that is lost while OnAssigned runs.
func (r *runner) send(ctx context.Context, all ...due) error {
	positions := make([]samsa.Position, len(all))
	for i, d := range all {
		positions[i] = d.position
	}
	err := r.consumer.CommitAt(ctx, positions...)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		for _, d := range all {
			d.share.committed, d.share.finished = d.version, d.position.Offset
		}
	case len(all) == 1 && errors.Is(err, samsa.ErrNotAssigned):
		r.drop(all[0].share)
	}
	return err
}
