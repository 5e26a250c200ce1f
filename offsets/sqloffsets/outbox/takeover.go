package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
)

const (
	// takeoverTimeout limits the wait for the cluster before a relay gives up its lease.
	takeoverTimeout = 30 * time.Second

	// confirmationAge is how long a relay trusts the position that it last read or wrote. It must be
	// below the idle time after which a transactor renews its identity.
	confirmationAge = time.Minute
)

var errClusterChanged = errors.New("the cluster or its receipt topic has been replaced or restored")

// takeOver begins a term.
func (r *relay) takeOver(ctx context.Context) (err error) {
	r.source = hashOf(r.instance)
	if r.keeping, err = r.mayKeep(ctx); err != nil {
		return fmt.Errorf("update table samsa_outbox: %w", err)
	}
	recovered, err := r.attach(ctx, nil)
	if err == nil {
		r.cfg.Logger.Info("outbox relay is active", "recovered_rows", recovered)
	}
	return err
}

func (t *term) attached() bool { return t.destination != destination{} }

// attach fences the previous relay, and finds out which rows the cluster has. It returns the number of
// queued rows among them. If there is no receipt topic, and pending gives no reason to create it, the
// relay stays unattached.
func (r *relay) attach(ctx context.Context, pending []row) (recovered int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	_, r.metadataChanged = r.router().View.Changed()
	if exists, err := r.ensureReceiptTopic(ctx, pending); !exists || err != nil {
		return 0, err
	}
	r.destination = r.currentDestination()
	if err := r.transactor.Init(ctx); err != nil {
		return 0, err
	}
	// Whoever gets the lease after this check will fence this relay.
	if err := r.lease.check(ctx); err != nil {
		return 0, err
	}
	// The database is read first, so it is ahead of the cluster only if that has lost records.
	last, err := r.lastKept(ctx)
	if err != nil {
		return 0, err
	}
	end, err := r.writeBarrier(ctx)
	if err != nil {
		return 0, err
	}
	if r.keeping {
		if err := r.findPosition(ctx, end, last); err != nil {
			return 0, err
		}
	}
	if err := r.loadPlan(ctx); err != nil {
		return 0, err
	}
	recovered, err = r.recoverRows(ctx, end)
	if err != nil || !r.keeping {
		return recovered, err
	}
	return recovered, r.detectLoss(ctx, last)
}

// findPosition sets r.position, and ensures that the cluster has it and the database its destination.
// last is the position of the newest kept row.
func (r *relay) findPosition(ctx context.Context, end samsa.Offset, last position) error {
	previous, err := r.loadDestination(ctx)
	if err != nil {
		return err
	}
	found := false
	if previous != (destination{}) || last != (position{}) { // otherwise the search would read the whole topic
		if r.position, found, err = r.latestPosition(ctx, r.instance, end); err != nil {
			return err
		}
	}
	if !r.attached() || r.destination != r.currentDestination() {
		return errClusterChanged
	}
	r.confirmed = time.Now()
	if !found {
		var start position
		if last != start && !r.destination.lostPosition(previous, r.clusterWasRestored()) {
			start = last
			r.cfg.Logger.Warn("cluster has no receipts of the outbox; earlier records are not published again", "topic", r.receiptTopic())
		}
		if err := r.commit(ctx, nil, start); err != nil {
			return err
		}
	}
	if r.destination == previous {
		return nil
	}
	return r.storeDestination(ctx)
}

// recoverRows retires the rows that the previous relay has published but left in the queue. Only its last
// receipt can have such rows, because a relay retires them before it begins another transaction.
func (r *relay) recoverRows(ctx context.Context, end samsa.Offset) (int64, error) {
	published, err := r.latestReceipt(ctx, r.instance, end)
	if err != nil || len(published) == 0 {
		return 0, err
	}
	if published[len(published)-1].id != r.position.id { // that relay stored no position
		return r.deleteRows(ctx, published)
	}
	return r.retireRows(ctx, published, r.position.batch)
}

// confirmPosition fails unless the cluster has recently had the relay's position. A restored cluster
// refuses the transactions of a busy relay, whose identity it does not know. But an idle transactor
// renews its identity, possibly before the client's metadata shows the new cluster.
func (r *relay) confirmPosition(ctx context.Context) error {
	if !r.keeping || time.Since(r.confirmed) < confirmationAge {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	if err := r.transactor.Init(ctx); err != nil {
		return err
	}
	end, err := r.writeBarrier(ctx)
	if err != nil {
		return err
	}
	stored, _, err := r.latestPosition(ctx, r.instance, end)
	if err != nil {
		return err
	}
	if stored != r.position {
		return fmt.Errorf("%w, or another relay has published", errClusterChanged)
	}
	r.confirmed = time.Now()
	return nil
}
