package handle

import (
	"context"
	"errors"
	"hash/fnv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/internal/topics/deadletter"
)

// idIndexRebuildInterval is how long a deadLetterIDIndex is used before it is rebuilt. Rebuilding
// drops the dead letters that compaction has removed.
const idIndexRebuildInterval = 24 * time.Hour

// maxIndexedDeadLetters is the full size of a deadLetterIDIndex, about 36 MiB; see memoryShare.
const maxIndexedDeadLetters = 1_000_000

// A deadLetterIDIndex prevents the dead letters of two different records from getting the same ID.
// Offsets repeat when a topic is recreated or truncated, and since the ID is the key in a compacted
// topic, one dead letter would overwrite the other.
//
// The index reads the whole dead-letter topic on first use, and only new records after that. It
// ignores tombstones, so that repeating a Drop cannot delete a newer dead letter. Once it is full, each
// further dead letter gets the variant of its record, because its plain ID may be taken.
type deadLetterIDIndex struct {
	partition *samsa.Partition
	capacity  func() int

	lock                chan struct{}     // capacity 1; guards the fields below
	fingerprintByIDHash map[uint64]uint64 // maps the hash of an ID to the fingerprint of its record
	nextOffset          samsa.Offset      // first offset that has not been indexed
	builtAt             time.Time
	full                bool
}

func newDeadLetterIDIndex(client *samsa.Client, group string, share memoryShare) *deadLetterIDIndex {
	return &deadLetterIDIndex{
		partition: client.Topic(topics.DeadLetterTopic(group)).Partition(0), lock: make(chan struct{}, 1),
		capacity: func() int { return share.of(maxIndexedDeadLetters) },
	}
}

// reserveUniqueID sets l.Variant so that no other record's dead letter has the same ID. The variant
// is derived from the record, so two members that write the same dead letter choose the same ID.
func (x *deadLetterIDIndex) reserveUniqueID(ctx context.Context, l *Letter) error {
	select {
	case x.lock <- struct{}{}:
		defer func() { <-x.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	own := l.stored().Fingerprint()
	variant := *l
	variant.Variant = deadletter.VariantOf(own)
	switch err := x.indexNewDeadLetters(ctx); {
	case errors.Is(err, samsa.ErrDenied), errors.Is(err, samsa.ErrCorrupt): // the topic is unreadable, so the plain ID may be taken
		*l = variant
	case err != nil:
		return err
	case x.fingerprintByIDHash[hashID(variant.ID())] == own, x.full && x.fingerprintByIDHash[hashID(l.ID())] != own:
		*l = variant
	}
	for {
		id := hashID(l.ID())
		if holder, ok := x.fingerprintByIDHash[id]; !ok || holder == own {
			x.add(id, own)
			return nil
		}
		*l = variant
		variant.Variant = variant.Variant%deadletter.MaxVariant + 1
	}
}

// indexNewDeadLetters indexes the dead letters written since the last call. It keeps its progress
// after an error.
func (x *deadLetterIDIndex) indexNewDeadLetters(ctx context.Context) error {
	if time.Since(x.builtAt) > idIndexRebuildInterval {
		x.reset()
	}
	info, err := awaitHighWatermark(ctx, x.partition)
	if err != nil {
		return err
	}
	if info.HighWatermark < x.nextOffset { // the topic was recreated
		x.reset()
	}
	for rec, err := range x.partition.Range(ctx, max(x.nextOffset, info.Start), info.HighWatermark) {
		if err != nil {
			return err
		}
		if l, ok := decodeDeadLetter(rec); ok {
			x.add(hashID(string(rec.Key)), l.stored().Fingerprint())
		}
		x.nextOffset = rec.Offset + 1
	}
	return nil
}

// add indexes an ID, unless it is new and the index is full.
func (x *deadLetterIDIndex) add(id, fingerprint uint64) {
	if _, known := x.fingerprintByIDHash[id]; known || !x.full {
		x.fingerprintByIDHash[id] = fingerprint
		x.full = x.full || len(x.fingerprintByIDHash) >= x.capacity()
	}
}

func (x *deadLetterIDIndex) reset() {
	x.fingerprintByIDHash, x.nextOffset, x.builtAt, x.full = make(map[uint64]uint64), 0, time.Now(), false
}

func hashID(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id))
	return h.Sum64()
}
