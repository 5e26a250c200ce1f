package sharegroup

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// read reads each partition from its cursor. If the leaders may wait, the first response ends the other requests.
func (f *fetch) read(ctx context.Context, byLeader map[partition.BrokerID][]*fetchPartition, wait time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reads sync.WaitGroup
	for leader, parts := range byLeader {
		if len(byLeader) == 1 {
			f.readFrom(ctx, leader, parts, wait)
			break
		}
		reads.Go(func() {
			if f.readFrom(ctx, leader, parts, wait); wait > 0 {
				cancel()
			}
		})
	}
	reads.Wait()
}

// readFrom leaves the partitions without records if their leader does not respond.
func (f *fetch) readFrom(ctx context.Context, leader partition.BrokerID, parts []*fetchPartition, wait time.Duration) {
	maxBytes := int32(max(f.readBytes, 1))
	req := partition.ReadRequest{MaxWaitMs: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: maxBytes, Uncommitted: !f.config.ReadCommitted, Fill: true}
	for _, p := range parts {
		req.Partitions = append(req.Partitions, partition.ReadPartition{ID: p.id, Epoch: p.epoch, From: p.cursor.From, MaxBytes: maxBytes})
	}
	if resp, data, err := f.Router.Fetch(ctx, leader, req); err == nil {
		for i, p := range parts {
			p.answer, p.data = resp.Partitions[i], data[i]
		}
	}
}

// batches yields the complete batches at the start of data.
func batches(data []byte) iter.Seq[log.Batch] {
	return func(yield func(log.Batch) bool) {
		for len(data) > 0 {
			b, rest, err := log.SplitBatch(data)
			if data = rest; err != nil || !yield(b) {
				return
			}
		}
	}
}

func newOffer(p *fetchPartition) share.Offer {
	o := share.Offer{Epoch: p.epoch, From: p.cursor.From, To: p.cursor.From}
	for b := range batches(p.data) {
		if o.To = max(o.To, b.Next()); b.Count() > 0 && !b.Control() {
			o.Batches = append(o.Batches, share.Batch{First: b.First(), Next: b.Next(), Bytes: len(b)})
		}
	}
	o.More = o.To < p.answer.Stable()
	return o
}

// acquiredBatches returns the batches of data that have acquired records. It copies them only if they are not adjacent,
// or if one is trimmed.
func acquiredBatches(data []byte, acquired []share.Range) []byte {
	var pieces [][]byte
	pos, runStart := 0, 0 // data[runStart:pos] is to be sent as it is
	endRun := func() {
		if runStart < pos {
			pieces = append(pieces, data[runStart:pos])
		}
	}
	for b := range batches(data) {
		if acquired = skipRanges(acquired, b.First()); len(acquired) == 0 {
			break
		}
		if kept, changed := trim(b, acquired); changed {
			if endRun(); kept != nil {
				pieces = append(pieces, kept)
			}
			runStart = pos + len(b)
		}
		pos += len(b)
	}
	if endRun(); len(pieces) == 1 {
		return pieces[0]
	}
	return slices.Concat(pieces...)
}

// skipRanges drops the ranges that end before an offset.
func skipRanges(ranges []share.Range, offset log.Offset) []share.Range {
	for len(ranges) > 0 && ranges[0].Last < offset {
		ranges = ranges[1:]
	}
	return ranges
}

// maxTrimmedBytes limits the memory for decompressing a batch in order to trim it.
const maxTrimmedBytes = 4 << 20

// trim removes the other records from a batch of which at most half is acquired, so that a large batch is not sent to
// each of the workers that share it. Clients skip such records too.
func trim(b log.Batch, acquired []share.Range) (kept log.Batch, changed bool) {
	var n log.Offset
	for i := 0; i < len(acquired) && acquired[i].First <= b.Last(); i++ {
		n += min(acquired[i].Last, b.Last()) - max(acquired[i].First, b.First()) + 1
	}
	if n == 0 {
		return nil, true
	}
	if 2*n > b.Next()-b.First() || b.InflatedSize() > maxTrimmedBytes || b.Check() != nil {
		return b, false
	}
	kept, err := b.Filter(func(offset log.Offset, _ []byte) bool {
		acquired = skipRanges(acquired, offset)
		return len(acquired) > 0 && acquired[0].First <= offset
	})
	if err != nil || kept == nil { // a client acknowledges a gap only if it gets a batch
		return b, false
	}
	return kept, true
}
