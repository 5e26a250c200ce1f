package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	// A writer checks for a challenge once per interval, within these bounds.
	minLeasePoll = 500 * time.Millisecond
	maxLeasePoll = 10 * time.Second
	pollsPerTerm = 3

	challengePollsPerTerm = 30 // how often a challenger checks for the response
	releaseTimeout        = 2 * time.Second
)

var (
	errChallengePending = errors.New("its last writer may still be running")
	errLeaseNotWritten  = errors.New("the cluster needs to write to the archive to become its owner")
)

// mayNeedPruning reports whether the store may be too full even for a lease.
func mayNeedPruning(err error) bool { return errors.Is(err, errLeaseNotWritten) && !isPermanent(err) }

// A leaseKeeper carries out the steps of an [archive.Claim]. It is safe for concurrent use.
type leaseKeeper struct {
	repository
	client cluster.ClientInternals
	logger *slog.Logger
	poll   time.Duration

	writers atomic.Pointer[[]uint64] // those of lease, for callers that must not wait for the store

	lock       chan struct{} // guards the fields below
	claim      archive.Claim
	lease      archive.Lease // the newest one that was read
	binding    uint64        // the number of the last lease that isObsolete has found to be in force
	validUntil time.Time     // no challenge can expire before this time
	probed     bool
	joined     bool // a lease may list the writer, or will once its broker is no longer fenced
}

// newLeaseKeeper returns a keeper that holds no lease unless the caller sets claim.Writer.
func newLeaseKeeper(client cluster.ClientInternals, store Store, cfg Config) *leaseKeeper {
	k := &leaseKeeper{repository: repository{store}, client: client, logger: cfg.Logger, lock: make(chan struct{}, 1)}
	k.poll = min(max(cfg.Interval, minLeasePoll), maxLeasePoll)
	k.claim = archive.Claim{Term: pollsPerTerm * k.poll, Self: archive.Instance{Directory: directoryIdentity(client.Dir)}}
	return k
}

func (k *leaseKeeper) withLock(ctx context.Context, f func() error) error {
	select {
	case k.lock <- struct{}{}:
		defer func() { <-k.lock }()
		return f()
	case <-ctx.Done():
		return &ArchiveError{Object: archive.LeaseDir + "/", Err: ctx.Err()}
	}
}

// acquire returns once the cluster may write the archive, and reports whether it had to wait for that. It
// fails with ErrForeign if the owner is another running cluster.
func (k *leaseKeeper) acquire(ctx context.Context) (waited bool, err error) {
	err = k.withLock(ctx, func() error {
		if now := time.Now(); now.Before(k.validUntil) && now.Round(0).Before(k.validUntil) { // the monotonic clock may miss a suspension
			return nil
		}
		for ; ; waited = true {
			switch action, err := k.advance(ctx, true); {
			case err != nil && waited && ctx.Err() != nil: // reported below
			case err != nil, action == archive.Proceed:
				return err
			case action == archive.Yield:
				return k.ownerIsRunningError()
			case !waited:
				k.logger.Info("waiting to see whether the archive's owner is running", "archive", k.store.String(), "timeout", k.claim.Timeout(k.lease))
			}
			if !sleep.For(ctx, k.lease.Term/challengePollsPerTerm) {
				return fmt.Errorf("%w, and has up to %v to respond: %w", errChallengePending, k.claim.Timeout(k.lease), ctx.Err())
			}
		}
	})
	return waited, err
}

func (k *leaseKeeper) ownerIsRunningError() error {
	owner := k.lease.Owner.Cluster
	if k.claim.HasID(owner) {
		return fmt.Errorf("%w: another running cluster with the same ID, %v, writes it, so one of the two was started from a copy of the other's directories; "+
			"give the copy another location, and then restart this backup", ErrForeign, owner)
	}
	return fmt.Errorf("%w: cluster %v is running and writes it; use another location, or stop that cluster if this one is to replace it", ErrForeign, owner)
}

// advance creates leases until the claim needs no further one. Unless contend is set, it leaves the lease
// of another instance alone.
func (k *leaseKeeper) advance(ctx context.Context, contend bool) (archive.Action, error) {
	for {
		began := time.Now()
		action, next, err := k.step(ctx)
		if err != nil {
			return action, err
		}
		k.validUntil = time.Time{}
		if action == archive.Proceed && k.claim.Writer != 0 {
			k.validUntil = began.Add(k.claim.Term - k.poll)
			k.joined = true
		}
		if next.Number == 0 || action != archive.Renew && !contend {
			return action, nil
		}
		if err := k.write(ctx, next); err != nil && !errors.Is(err, fs.ErrExist) {
			return action, fmt.Errorf("%w: %w", errLeaseNotWritten, err)
		}
	}
}

func (k *leaseKeeper) step(ctx context.Context) (action archive.Action, next archive.Lease, err error) {
	l, err := k.newestLease(ctx, k.lease)
	if err != nil {
		return action, next, err
	}
	k.lease = l
	writers := l.Writers
	k.writers.Store(&writers)
	brokers := k.client.Router.View.Brokers()
	k.claim.Self.Incarnation = newestBroker(brokers).Incarnation
	k.claim.Fenced = fencedIncarnations(brokers)
	if l.Number == 0 && k.claim.Writer == 0 || k.claim.Holds(time.Now(), l) {
		return archive.Proceed, next, nil
	}
	if err := k.identify(ctx); err != nil {
		return action, next, err
	}
	obsolete, err := k.isObsolete(ctx, l)
	if err != nil {
		return action, next, err
	} else if obsolete {
		l = archive.Lease{Number: l.Number}
	}
	action, next = k.claim.Step(time.Now(), l)
	return action, next, nil
}

// listsOtherWriter reports whether the newest lease that was read has a writer besides the given one.
func (k *leaseKeeper) listsOtherWriter(self uint64) bool {
	writers := k.writers.Load()
	return writers != nil && slices.ContainsFunc(*writers, func(id uint64) bool { return id != self })
}

func (k *leaseKeeper) write(ctx context.Context, l archive.Lease) error {
	if !k.probed {
		if err := k.probe(ctx); err != nil {
			return err
		}
		k.probed = true
	}
	k.joined = k.joined || slices.Contains(l.Writers, k.claim.Writer)
	err := k.createLease(ctx, l)
	if err == nil {
		k.claim.Created(l)
	}
	return err
}

// identify confirms the claim's view of the cluster with the controller.
func (k *leaseKeeper) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, home := k.client.Router, k.client.Home
	// Until its broker has registered, a copy has the same metadata as the original.
	err := r.WaitUntil(ctx, func() bool {
		return home.Broker == 0 || slices.ContainsFunc(r.View.Brokers(), func(b partition.Broker) bool { return b.Incarnation == home.Incarnation })
	})
	if err == nil {
		err = r.Sync(ctx)
	}
	if err != nil {
		return fmt.Errorf("read the cluster's metadata: %w", err)
	}
	image, c := r.Image(), &k.claim
	newest := newestBroker(image.Brokers)
	c.Self.Cluster, c.Self.Incarnation, c.Self.Offset = image.Cluster, newest.Incarnation, image.Offset
	c.RegisteredAt, c.Predecessors = log.Offset(newest.Epoch), image.Predecessors
	c.Fenced = fencedIncarnations(image.Brokers)
	return nil
}

// newestBroker returns the broker that has registered last.
func newestBroker(brokers []partition.Broker) (newest partition.Broker) {
	for _, b := range brokers {
		if b.Epoch > newest.Epoch {
			newest = b
		}
	}
	return newest
}

func fencedIncarnations(brokers []partition.Broker) (fenced []partition.UUID) {
	for _, b := range brokers {
		if b.Fenced {
			fenced = append(fenced, b.Incarnation)
		}
	}
	return fenced
}

// isObsolete reports whether the points overrule the lease of another cluster. That happens because neither
// an adoption nor an earlier release changes the lease. The leases of a lost cluster are obsolete too.
func (k *leaseKeeper) isObsolete(ctx context.Context, l archive.Lease) (bool, error) {
	if k.client.Backups.IsLost(l.Owner.Cluster) && !k.claim.HasID(l.Owner.Cluster) {
		return true, nil
	}
	if l.Number == k.binding || l.Number == 0 || k.claim.HasID(l.Owner.Cluster) {
		return false, nil
	}
	hd, err := k.listHead(ctx)
	if err != nil {
		return false, err
	}
	if hd.number == 0 || k.claim.HasID(hd.header.Cluster) {
		return true, nil
	}
	if hd.header.Cluster != l.Owner.Cluster && hd.point != nil && slices.Contains(hd.point.FormerClusters, l.Owner.Cluster) {
		return true, nil
	}
	k.binding = l.Number
	return false, nil
}

// respond renews the lease when it is challenged, or a broker has restarted, been fenced or returned, until
// ctx ends. It runs beside the writer, whose points may be slow or rare.
func (k *leaseKeeper) respond(ctx context.Context) {
	r := k.client.Router
	for ctx.Err() == nil && r.Context().Err() == nil {
		epoch := newestBroker(r.View.Brokers()).Epoch
		fenced := fencedIncarnations(r.View.Brokers())
		brokersChanged := func() bool {
			brokers := r.View.Brokers()
			return newestBroker(brokers).Epoch != epoch || !slices.Equal(fencedIncarnations(brokers), fenced)
		}
		unchanged, stop := whileStoreUnchanged(ctx, k.store)
		settled := k.check(ctx)
		waitCtx, cancel := context.WithTimeout(ctx, k.poll)
		_ = r.WaitUntil(waitCtx, brokersChanged)
		cancel()
		if settled && unchanged != nil {
			_ = r.WaitUntil(unchanged, brokersChanged)
		}
		stop()
	}
}

// check renews the lease if necessary, and reports whether only a change can make that necessary again.
func (k *leaseKeeper) check(ctx context.Context) (settled bool) {
	ctx, cancel := context.WithTimeout(ctx, maxLeasePoll)
	defer cancel()
	err := k.withLock(ctx, func() (err error) {
		if k.joined {
			_, err = k.advance(ctx, false)
		}
		settled = k.claim.Holds(time.Now(), k.lease) && !k.lease.Contested
		return err
	})
	return settled && err == nil // the writer reports an error that lasts
}

// release removes the writer from the lease for good. If that fails, the next owner has to wait for a term.
func (k *leaseKeeper) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_ = abandonAfter(ctx, 0, func() error {
		return k.withLock(ctx, func() error {
			writer := k.claim.Writer
			k.claim.Writer, k.validUntil = 0, time.Time{}
			for k.joined {
				l, err := k.newestLease(ctx, k.lease)
				if next, listed := l.Without(writer); listed {
					err = k.createLease(ctx, next)
				}
				k.joined = errors.Is(err, fs.ErrExist)
			}
			return nil
		})
	})
}
