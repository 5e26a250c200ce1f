package handlercommit

import (
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/samsalog/samsa/log"
)

// A Checkpoint is the part of a commit that describes the wait log; see package service/internal/backlog.
type Checkpoint struct {
	Log          uint32     // derived from the ID of the wait topic, which may have been recreated since
	Owner        Owner      // the author of the commit
	Replayed     log.Offset // the end of the log when that owner took over
	StoredBefore log.Offset // every unfinished record below this source offset is a job
	RationFullAt int64      // when the ration of last attempts is full again, in Unix seconds

	Summary
}

// A Summary describes the jobs for monitoring. Times are in Unix seconds, or 0 if there is none.
type Summary struct {
	Waiting      int   // ordered jobs, and scheduled ones that have become due
	WaitingSince int64 // when the first of those was sent or became due
	LastRetryAt  int64 // no retry of those is later
	Scheduled    int   // scheduled jobs that are not counted in Waiting
	NextDue      int64 // when the first of those is due
	Retrying     int   // the part of Waiting that has been attempted; 0 in the commits of earlier releases
}

// An Owner identifies one assignment of a partition to a member. It is random, and never 0.
type Owner uint64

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
	b = binary.BigEndian.AppendUint64(b, uint64(c.Owner))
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
	c := &Checkpoint{Log: binary.BigEndian.Uint32(b), Owner: Owner(binary.BigEndian.Uint64(b[4:]))}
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
