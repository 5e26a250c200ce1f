package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// readACLs returns the cluster's policy. It fails if the policy could hide a resource of one of the given types
// from the client, which would take that resource for deleted.
func readACLs(ctx context.Context, r *cluster.Router, visible ...acl.ResourceType) (*acl.Policy, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	policy, self, err := r.ACLs().Cached(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's ACLs: %w", err)
	}
	if self == nil {
		return policy, nil
	}
	for _, t := range visible {
		if err := policy.CheckAll(*self, acl.Describe, t); err != nil {
			return nil, &refusal{partition.Denied, fmt.Sprintf("the client must see every %v, but %v", t, err)}
		}
	}
	return policy, nil
}

// takeCutWithACLs is takeCut with rule B8.
func takeCutWithACLs(ctx context.Context, r *cluster.Router, selection []string, older []archive.Commit) (*cut, error) {
	// The first check covers a permission that is granted during the cut, and the second one that is revoked.
	if r.Image().ACLsEnforced {
		if err := syncMetadata(ctx, r); err != nil {
			return nil, err
		}
		if _, err := readACLs(ctx, r, acl.Topic, acl.Group); err != nil {
			return nil, err
		}
	}
	c, err := takeCut(ctx, r, selection, older)
	if err != nil {
		return nil, err
	}
	policy, err := readACLs(ctx, r, acl.Topic, acl.Group)
	c.ACLs = archive.ACLsOf(policy)
	if err == nil {
		c.err = cmp.Or(c.err, checkCopiesReadable(ctx, r, c.Topics))
	}
	return c, err
}

// checkCopiesReadable returns an error if a denial keeps the client from the dead letters, retries or inboxes among
// the selected topics. Those are often empty, so a fetch would reveal that only once they are needed.
func checkCopiesReadable(ctx context.Context, r *cluster.Router, selected []archive.Topic) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	policy, self, err := r.ACLs().Cached(ctx)
	if err != nil || self == nil {
		return err
	}
	for _, t := range selected {
		if err := cluster.CheckCopies(policy, *self, t.Config.Name); err != nil {
			return &refusal{partition.Denied, fmt.Sprintf("%v, or run the backup as a principal without a denial", err)}
		}
	}
	return nil
}

const restoreWithoutACLs = `to restore the topics without their ACLs, set RestoreConfig.Topics to "*"`

func (p *plan) newestACLs() archive.ACLs { return cmp.Or(p.head.point, p.point).ACLs }

// archivedACLs returns the policy to restore. Even a partial point has all of it, so a later one is better. A
// point from before enforcement gets the newest policy, because its records have been protected since.
func (p *plan) archivedACLs() archive.ACLs {
	if own := cmp.Or(p.later, p.point).ACLs; own.Enforced || !p.newestACLs().Enforced {
		return own
	}
	return p.newestACLs()
}

// restoreACLs gives a new cluster the archived policy, before any topic is created. begun means that an earlier
// call has passed this step.
//
// A cluster that adopts the archive gets that policy in addition to its own. An application that grants at each
// start may have been faster than the recovery, which must neither fail nor undo those grants.
func (p *plan) restoreACLs(ctx context.Context, begun bool) error {
	archived := p.archivedACLs().Policy()
	replacesCluster := archived != nil && len(p.cfg.Topics)+len(p.cfg.Rename) == 0 && !p.isInUse()
	adds := replacesCluster && (p.image.ACLsChangedAt == 0 || p.cfg.Adopt && !p.ownsArchive())
	if replacesCluster && !adds && p.image.ACLsEnforced { // a broker that requires ACLs has only switched them on
		own, err := readACLs(ctx, p.router)
		if err != nil {
			return err
		}
		adds = own.IsEmpty()
	}
	if adds {
		if err := p.router.ACLs().Restore(ctx, archived); errors.Is(err, partition.Denied) || errors.Is(err, partition.Unsupported) {
			return fmt.Errorf("restore the ACLs: %w; %s", err, restoreWithoutACLs)
		} else if err != nil {
			return fmt.Errorf("restore the ACLs: %w", err)
		}
	}
	current, err := readACLs(ctx, p.router, acl.Topic)
	if err != nil {
		return err
	}
	if replacesCluster && archived.Enforced() && !current.Enforced() && !begun && !p.ownsArchive() {
		return errors.New("the archived ACLs were enforced, but this cluster has its own, which are not, and a restore never overwrites them; " +
			"enforce those, or start with empty directories and restore before you change permissions; " + restoreWithoutACLs)
	}
	p.clusterACLs = archive.ACLsOf(current)
	all := acl.Change{Create: archived.Entries(), AddSuperUsers: archived.SuperUsers()}
	p.restoredACLs = replacesCluster && current.Apply(all) == current && (current.Enforced() || !archived.Enforced())
	p.warnAboutACLs(replacesCluster)
	return nil
}

func (p *plan) warnAboutACLs(replacesCluster bool) {
	logger := p.router.Logger.With("archive", p.store.String())
	switch archived, newest := p.archivedACLs(), p.newestACLs(); {
	case newest.Enforced && !p.clusterACLs.Enforced:
		logger.Warn("restored topics are unprotected; the archive's cluster enforced ACLs, and this one does not",
			"remedy", "set the permissions of the restored topics")
	case replacesCluster && !p.restoredACLs:
		logger.Warn("ACLs not restored; the cluster keeps its own",
			"remedy", "set the permissions of the restored topics")
	case p.restoredACLs && (archived.Outdated || archived != newest):
		logger.Warn("restored ACLs lack later changes; check them",
			"remedy", "use samsa acl list; revoked permissions may be back")
	case p.restoredACLs && p.clusterACLs != archived:
		logger.Warn("restored ACLs were added to the cluster's own; check them",
			"remedy", "use samsa acl list; any client could add ACLs before the recovery")
	}
}
