package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/repair"
)

// ReplicasAwaitingPatch lists the damaged replicas that only a backup can repair.
func (n *Node) ReplicasAwaitingPatch() (ids []partition.ID) {
	for _, r := range n.allReplicas() {
		if r.awaitsPatch() {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

func (r *Replica) awaitsPatch() bool {
	return r.needsRepairInPlace() && !topics.IsInternal(r.Topic.Name)
}

// HandleRepair applies the request's patch, if it has one, and otherwise lists the replica's damage. The
// replica need not lead, because after a power failure its damage keeps it from being elected. If ctx ends
// first, the replica may still read batches afterwards.
func (n *Node) HandleRepair(ctx context.Context, req repair.Request, batches []byte) repair.Response {
	r := n.replica(req.ID)
	if r == nil {
		return repair.Response{Code: partition.NotLeader}
	}
	done := make(chan repair.Response, 1)
	n.workers.Go(func() { // the disk may hang
		var resp repair.Response
		err := r.runRepair(ctx, func(ctx context.Context) (err error) {
			if req.HasPatch() {
				return r.patch(ctx, req, batches)
			}
			resp, err = r.findDamage(ctx)
			return err
		})
		if err != nil {
			resp = repair.Response{Code: partition.ReplicaDamaged, Text: err.Error()}
		}
		done <- resp
	})
	select {
	case resp := <-done:
		return resp
	case <-ctx.Done():
		return repair.Response{Code: partition.TimedOut}
	}
}

// findDamage ends the repair if no damage is left.
func (r *Replica) findDamage(ctx context.Context) (resp repair.Response, err error) {
	if !r.awaitsPatch() {
		return resp, nil
	}
	resp.Start, resp.CompactedBelow = r.Log.FirstUndeletedOffset(), max(r.Log.CompactedBelow(), r.Log.RemovedBelow())
	if resp.Damage, err = r.Log.FindDamage(ctx); err == nil && len(resp.Damage) == 0 {
		err = r.verifyRepair(ctx)
	}
	return resp, err
}

func (r *Replica) patch(ctx context.Context, req repair.Request, batches []byte) error {
	leaderEpoch := log.NoEpoch
	if role := r.Role(); role.Leads {
		leaderEpoch = role.Epoch
	}
	switch {
	case !r.awaitsPatch():
		return errors.New("the replica awaits no repair from a backup")
	case !repair.HasSameBranch(req, r.Log, leaderEpoch):
		return errors.New("the archive may have another history of the log")
	case req.Damage.Next > r.Log.ActiveSegmentBase() && !r.rollSegment():
		return errors.New("the active segment cannot be rolled")
	}
	if err := r.Log.Patch(ctx, req.Damage, batches); err != nil {
		return fmt.Errorf("offsets %d to %d: %w", req.Damage.First, req.Damage.Next-1, err)
	}
	r.env.logger.Warn("damaged records replaced from a backup", "partition", r.name(), "from", req.Damage.First, "to", req.Damage.Next)
	if k := r.keyIndexer.Load(); k != nil { // the backup may lack some records
		_ = k.index.Discard(r.ctx, errors.New("records were replaced from a backup")) // after a failure, a lookup notices their absence
		k.requestUpdate()
	}
	return nil
}
