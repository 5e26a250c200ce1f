package backup

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// storedKeep returns the Keep that counts among those in the archive, or zero.
func (r repository) storedKeep(ctx context.Context) (newest archive.StoredKeep, err error) {
	err = r.list(ctx, archive.KeepDir, "", func(o Object) {
		if s, ok := archive.ParseKeepName(o.Name); ok {
			newest = s
		}
	})
	return newest, err
}

// A keepPublisher stores the explicit Keep of [Run] in the archive.
type keepPublisher struct {
	checkedAt time.Time // when it last succeeded; zero before that
	failing   bool
}

// publish stores w's Keep if it is explicit. The cluster must own the archive. A failure only gets a warning,
// because it must not cost a point, and the next call tries again.
func (p *keepPublisher) publish(ctx context.Context, w *writer) {
	if !w.explicitKeep || time.Since(p.checkedAt) < archive.Period(w.cfg.Keep) {
		return
	}
	err := p.store(ctx, w)
	switch {
	case err == nil:
		p.checkedAt = time.Now()
	case !p.failing && ctx.Err() == nil:
		w.cfg.Logger.Warn("backup keep not stored; retrying", "archive", w.store.String(), "error", err)
	}
	p.failing = err != nil
}

// store replaces any other Keep when Run starts, and later only a shorter one. Writers that disagree thus
// settle on the longest.
func (p *keepPublisher) store(ctx context.Context, w *writer) error {
	stored, err := w.storedKeep(ctx)
	if err != nil {
		return err
	}
	starting := p.checkedAt.IsZero()
	if stored.Keep == w.cfg.Keep || (stored.Keep > w.cfg.Keep && !starting) {
		return nil
	}
	next := archive.StoredKeep{Number: stored.Number + 1, Keep: w.cfg.Keep}
	err = w.create(ctx, next.Name(), []byte("Points are kept for: "+formatKeep(next.Keep)+"\n"))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// chooseKeep sets the Keep of a round whose writer has none, and logs a change. It runs in every round,
// because another writer may have stored one since.
func (u *upkeep) chooseKeep(ctx context.Context, fulls []archive.Header) error {
	if u.explicitKeep {
		return nil
	}
	stored, err := u.storedKeep(ctx)
	if err != nil {
		return err
	}
	choice := archive.ChooseKeep(stored, fulls, u.writerID)
	u.keep = choice.Keep
	if choice == u.keepChoice {
		return nil
	}
	u.keepChoice = choice
	switch choice.Source {
	case archive.KeepStored:
		u.logger.Info("backup uses the archive's keep", "archive", u.store.String(),
			"keep", formatKeep(choice.Keep), "stored", formatKeep(stored.Keep))
	case archive.KeepUnknown:
		u.logger.Warn("backup not pruned, because an earlier writer kept points for longer than the default",
			"archive", u.store.String(), "oldest_point", pointOf(fulls[0]).String(),
			"remedy", "set Config.Keep, BackupKeep, -keep or -backup-keep to the time that you want, or to -1 for ever")
	case archive.KeepByDefault:
	}
	return nil
}

func formatKeep(keep time.Duration) string {
	if keep == archive.Forever {
		return "forever"
	}
	return keep.String()
}
