package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/replica/internal/local"
)

// This file has the part of each append to a topic with KeyHistory: rules E1 and E6 of package keyhistory.

// misplacedKey also rejects a key in the wrong partition. Only clients that do not check their keys get it, and
// earlier releases would retry after a code that they do not know.
const misplacedKey = partition.MissingKey

// validateKeys checks that the records of a valid batch belong in the partition, and returns their keys. It returns
// nil unless the topic has KeyHistory.
func (r *Replica) validateKeys(ctx context.Context, b log.Batch) ([]keyhistory.KeyID, partition.Code) {
	placement := r.KeyPlacement()
	if placement == nil {
		return nil, partition.OK
	}
	keys := make([]keyhistory.KeyID, 0, min(b.Count(), len(b)))
	code := r.forEachKey(ctx, b, func(key []byte) partition.Code {
		if placement.Check(key) != nil {
			return misplacedKey
		}
		keys = append(keys, keyhistory.IDOf(key))
		return partition.OK
	})
	return keys, code
}

// forEachKey calls check with the key of each record, until it fails. A compressed batch takes a turn, for the memory
// of its records.
func (r *Replica) forEachKey(ctx context.Context, b log.Batch, check func(key []byte) partition.Code) partition.Code {
	if !isUncompressed(b) {
		if !r.env.beginLogSearch(ctx) {
			return partition.OutOfResources
		}
		defer r.env.endLogSearch()
	}
	var rec log.Record
	records := b.Reader()
	for records.Next(&rec) {
		if code := check(rec.Key); code != partition.OK {
			return code
		}
	}
	if records.Err() != nil {
		return partition.CorruptBatch
	}
	return partition.OK
}

// A roleKeyTracker tracks the keys that a leader appends in one role.
type roleKeyTracker struct {
	keyhistory.Tracker
	role *local.Role
}

// currentKeyTracker returns the tracker of the replica's role.
func (r *Replica) currentKeyTracker() *roleKeyTracker {
	for {
		t := r.keyTracker.Load()
		role := r.Role()
		if t != nil && t.role == role {
			return t
		}
		next := &roleKeyTracker{role: role}
		next.Skip(role.Begin)
		if r.keyTracker.CompareAndSwap(t, next) {
			return next
		}
	}
}

// A keyClaim lets a batch be appended only if its key has no record from an offset on.
type keyClaim struct {
	tracker *roleKeyTracker // it watches the key
	key     keyhistory.KeyID
	from    log.Offset
}

// claimFailed is the result of an append whose keyClaim does not hold. It is never sent.
const claimFailed = partition.NotAttempted

// produceAndTrackKeys is [local.Replica.Produce] for a topic with KeyHistory. The caller must own the replica.
func (r *Replica) produceAndTrackKeys(now time.Time, o *produceOp) partition.Code {
	t := r.currentKeyTracker()
	before := r.Log.End()
	t.Skip(before)
	if c := o.keyClaim; c != nil && (c.tracker != t || t.End(c.key) > c.from) {
		return claimFailed
	}
	knowsKeys := o.keys != nil || len(o.Batch) >= log.BatchOverhead && o.Batch.Control() // not if it was validated without the setting
	code := r.Replica.Produce(now, &o.Producer)
	if end := r.Log.End(); end > before && knowsKeys {
		t.Add(o.keys, end)
	}
	return code
}

// maintainKeyHistory follows each op of the replica's owner.
func (r *Replica) maintainKeyHistory() {
	if r.KeyPlacement() == nil {
		return
	}
	r.ensureKeyIndex()
	if t := r.keyTracker.Load(); t != nil {
		t.Release(r.HighWatermark())
	}
}
