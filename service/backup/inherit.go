package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// A cluster that has adopted one archive inherits the other archives of the cluster that it has replaced.
// Only the adopted archive records that succession, so the client remembers it for the others.

// inheritedLeaseTimeout exceeds the longest challenge, and keeps a hung store from blocking the start.
const inheritedLeaseTimeout = 2 * time.Minute

// recordSuccession remembers the former owners of an archive that is the cluster's.
func recordSuccession(backups *cluster.Backups, hd head) {
	if hd.point != nil {
		backups.AddReplaced(hd.point.FormerClusters...)
	}
}

// inherits reports whether the archive is that of a cluster that this one has replaced.
func inherits(backups *cluster.Backups, hd head) bool {
	return hd.point != nil && !hd.ownerIsUnknown() && backups.HasReplaced(hd.header.Cluster)
}

// unrestoredTopics returns the topics of an inherited archive that the cluster has never had in full. The
// archive has their only copy, which would be pruned if the cluster continued it.
func unrestoredTopics(image partition.Image, hd head) (names []string) {
	for _, t := range hd.point.Topics {
		if mark, restored := image.Restored[t.ID]; !restored || mark != "" {
			names = append(names, t.Config.Name)
		}
	}
	return names
}

// checkInheritance returns nil if the writer may continue an archive whose newest point is another cluster's.
func (w *writer) checkInheritance(own []partition.UUID) error {
	switched := w.head.header.Cluster == w.ownsAs // a dialled client has followed its addresses to a new cluster
	if switched {
		w.backups.AddReplaced(w.ownsAs)
	}
	if !inherits(w.backups, w.head) {
		return foreignError(w.head, own)
	}
	switch names := unrestoredTopics(w.router.Image(), w.head); {
	case len(names) > 0 && switched:
		return fmt.Errorf("the cluster has been replaced, and the backup continues once it has restored %s", formatTopics(names))
	case len(names) > 0:
		return fmt.Errorf("%w: this cluster has replaced that one, but has not restored %s; recover from this archive too, or use another location",
			ErrForeign, formatTopics(names))
	}
	return nil
}

// recoverInherited restores the topics that only an inherited archive has. It also waits for the former
// owner's lease, which Run would otherwise do while the application already writes records.
func (s *site) recoverInherited(ctx context.Context, client cluster.ClientInternals) (report Report, err error) {
	if names := unrestoredTopics(s.image, s.head); len(names) > 0 {
		report, err = s.restore(ctx, RestoreConfig{Topics: names, Progress: s.progressLogger()})
		if err != nil {
			return report, err
		}
	}
	leaseCtx, cancel := context.WithTimeout(ctx, inheritedLeaseTimeout)
	defer cancel()
	err = abandonAfter(leaseCtx, 0, func() error {
		_, err := newLeaseKeeper(client, s.store, Config{Logger: s.router.Logger}).acquire(leaseCtx)
		return err
	})
	if err == nil || errors.Is(err, ErrForeign) || ctx.Err() != nil {
		return report, err
	}
	s.router.Logger.Warn("cluster not compared with its backup", "archive", s.store.String(), "error", err)
	return report, nil
}
