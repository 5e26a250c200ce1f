package produce

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/window"
)

// maxUnresolvedSends is the number of conditional sends with an unknown outcome that a producer
// remembers for each partition.
const maxUnresolvedSends = 1024

// A conditionalSend holds the values that a repeated call of [Producer.SendIf] needs to build the
// same batch as the first.
type conditionalSend struct {
	expectedEnd log.Offset
	batchID     window.BatchID    // zero until the batch has been queued
	timestamp   int64             // for the records that have none
	digest      [sha256.Size]byte // of the records; set only in unresolvedSends
}

// unresolvedSends holds the conditional sends of one partition that ended with an unknown outcome,
// so that the application can repeat them. It is safe for concurrent use.
type unresolvedSends struct {
	mu    sync.Mutex
	sends []conditionalSend // oldest first
}

// add remembers the send of recs, and evicts the oldest one if there are too many.
func (u *unresolvedSends) add(s conditionalSend, recs []Record) {
	s.digest = digestOf(recs)
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.sends) == maxUnresolvedSends {
		u.sends = slices.Delete(u.sends, 0, 1)
	}
	u.sends = append(u.sends, s)
}

// take removes and returns a send of the same records at the same offset. Only one caller gets it,
// so two rivals with equal records cannot both succeed.
func (u *unresolvedSends) take(expectedEnd log.Offset, recs []Record) (conditionalSend, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !slices.ContainsFunc(u.sends, func(s conditionalSend) bool { return s.expectedEnd == expectedEnd }) {
		return conditionalSend{}, false // the usual case, which needs no digest
	}
	digest := digestOf(recs)
	for i, s := range u.sends {
		if s.expectedEnd == expectedEnd && s.digest == digest {
			u.sends = slices.Delete(u.sends, i, i+1)
			return s, true
		}
	}
	return conditionalSend{}, false
}

// digestOf hashes the keys, values and headers of recs.
func digestOf(recs []Record) [sha256.Size]byte {
	var b log.Builder
	b.Reset(nil)
	for i := range recs {
		b.Append(0, recs[i].Key, recs[i].Value, recs[i].Headers)
	}
	return sha256.Sum256(b.Build())
}
