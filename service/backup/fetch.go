package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/partition"
)

// A fetched is a leader's response for one partition.
type fetched struct {
	partition.ReadAnswer
	batches []log.Batch // nil if the offset is below the log start
}

// An isolation selects the batches that a fetch returns.
type isolation bool

const (
	committedBatches isolation = false // up to the stable offset, and without markers and aborted records
	rawBatches       isolation = true  // all up to the high watermark
)

// fetch reads batches from the leader of a cut, in its epoch. from must be below that leader's end.
func fetch(ctx context.Context, r *cluster.Router, id partition.ID, at logEnd, from log.Offset, maxBytes int32, which isolation) (fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		// Kafka returns nothing to a client that is over its quota.
		if f, err := fetchOnce(ctx, r, id, at, from, maxBytes, which); err != nil || f.Code != partition.OK || len(f.batches) > 0 {
			return f, err
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fetched{}, fmt.Errorf("its leader returns no records at offset %d, although its log ends at %d", from, at.end)
		}
	}
}

func fetchOnce(ctx context.Context, r *cluster.Router, id partition.ID, at logEnd, from log.Offset, maxBytes int32, which isolation) (f fetched, err error) {
	resp, data, err := r.Fetch(ctx, at.leader, partition.ReadRequest{
		MinBytes: 1, MaxBytes: maxBytes, Partitions: []partition.ReadPartition{{ID: id, Epoch: at.epoch, From: from, MaxBytes: maxBytes}},
		Uncommitted: which == rawBatches,
	})
	if err != nil {
		return f, err
	}
	switch f.ReadAnswer = resp.Partitions[0]; {
	case f.Code == partition.OutOfRange && f.Start > from:
		return f, nil
	case f.Code == partition.Denied:
		return f, &partition.Error{Code: f.Code, Text: string(data[0])}
	case f.Code != partition.OK:
		return f, f.Code
	}
	batches, err := cluster.SplitBatches(data[0])
	if err != nil {
		return f, fmt.Errorf("after offset %d: %w", from, err)
	}
	f.batches = slices.DeleteFunc(batches, func(b log.Batch) bool { return b.Next() <= from })
	return f, nil
}

// withoutTransaction returns b as an ordinary batch. The archive has only committed records, and no
// markers, so in a restored log the transaction would never end.
func withoutTransaction(b log.Batch) log.Batch {
	if !b.Transactional() {
		return b
	}
	b = slices.Clone(b)
	batchheader.SetAttributes(b, b.Attributes()&^batchheader.AttrTransactional)
	return b
}

// scanBatches visits the batches that begin between from and to.
func scanBatches(ctx context.Context, r *cluster.Router, id partition.ID, at logEnd, from, to log.Offset, which isolation, visit func(log.Batch)) error {
	for from < to {
		f, err := fetch(ctx, r, id, at, from, fetchBytes, which)
		if err != nil || f.batches == nil {
			return cmp.Or(err, error(partition.OutOfRange))
		}
		for _, b := range f.batches {
			if from = b.Next(); b.First() < to {
				visit(b)
			}
		}
	}
	return nil
}

// countRecords returns the number of records in the batches that begin between from and to.
func countRecords(ctx context.Context, r *cluster.Router, id partition.ID, at logEnd, from, to log.Offset) (n int64, err error) {
	err = scanBatches(ctx, r, id, at, from, to, committedBatches, func(b log.Batch) { n += int64(b.Count()) })
	return n, err
}
