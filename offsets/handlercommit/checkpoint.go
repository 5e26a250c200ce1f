package handlercommit

import (
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/samsalog/samsa/log"
)

// A Checkpoint describes the partition's wait log. It is the stored form of the type with that name in
// service/internal/backlog, which documents the fields. The released API of package window exposes
// that type, so it cannot be an alias of this one.
type Checkpoint struct {
	Log          uint32
	Owner        uint64
	Replayed     log.Offset
	StoredBefore log.Offset
	RationFullAt int64

	Summary
}

// A Summary is the part of a Checkpoint that counts the jobs.
type Summary struct {
	Waiting      int
	WaitingSince int64
	LastRetryAt  int64
	Scheduled    int
	NextDue      int64
	Retrying     int
}

const (
	checkpointHeaderBytes = 4 + 8                // Log and Owner
	maxUnixSeconds        = math.MaxInt64 / 1000 // callers convert the times to milliseconds
)

// Fingerprint returns the Checkpoint.Log for the wait topic with the given ID.
func Fingerprint(topicID [16]byte) uint32 {
	sum := sha256.Sum256(topicID[:])
	return binary.BigEndian.Uint32(sum[:])
}

// Encode returns the binary form of c: Log and Owner in big-endian order, and the other fields as varints.
func (c *Checkpoint) Encode() []byte {
	b := binary.BigEndian.AppendUint32(nil, c.Log)
	b = binary.BigEndian.AppendUint64(b, c.Owner)
	for _, n := range [...]int64{
		int64(c.Replayed), int64(c.StoredBefore), c.RationFullAt,
		int64(c.Waiting), c.WaitingSince, c.LastRetryAt, int64(c.Scheduled), c.NextDue,
	} {
		b = binary.AppendVarint(b, n)
	}
	if c.Retrying > 0 {
		b = binary.AppendVarint(b, int64(c.Retrying))
	}
	return b
}

// parseCheckpoint is the inverse of [Checkpoint.Encode]. It ignores fields that a later release has
// appended, and returns nil if b is malformed.
func parseCheckpoint(b []byte) *Checkpoint {
	if len(b) < checkpointHeaderBytes {
		return nil
	}
	c := &Checkpoint{Log: binary.BigEndian.Uint32(b), Owner: binary.BigEndian.Uint64(b[4:])}
	r := numberReader{buf: b[checkpointHeaderBytes:]}
	c.Replayed = log.Offset(r.varint(math.MaxInt64))
	c.StoredBefore = log.Offset(r.varint(math.MaxInt64))
	c.RationFullAt = r.varint(maxUnixSeconds)
	c.Waiting = int(r.varint(math.MaxInt32))
	c.WaitingSince = r.varint(maxUnixSeconds)
	c.LastRetryAt = r.varint(maxUnixSeconds)
	c.Scheduled = int(r.varint(math.MaxInt32))
	c.NextDue = r.varint(maxUnixSeconds)
	if r.failed {
		return nil
	}
	c.Retrying = int(r.varint(int64(c.Waiting))) // optional
	return c
}
