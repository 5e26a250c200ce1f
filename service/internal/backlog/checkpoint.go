package backlog

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// A Checkpoint is the part of a commit that describes the wait log.
type Checkpoint struct {
	Log          uint32       // derived from the ID of the wait topic, which may have been recreated since
	Owner        Owner        // the author of the commit
	Replayed     samsa.Offset // the end of the log when that owner took over
	StoredBefore samsa.Offset // every unfinished record below this source offset is a job
	RationFullAt int64        // when the ration of last attempts is full again, in Unix seconds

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

// Encode returns the binary form of c.
func (c Checkpoint) Encode() []byte { return StoredCheckpoint(c).Encode() }

// StoredCheckpoint converts c to its form in the commit metadata.
func StoredCheckpoint(c Checkpoint) *handlercommit.Checkpoint {
	return &handlercommit.Checkpoint{
		Log: c.Log, Owner: uint64(c.Owner), Replayed: c.Replayed, StoredBefore: c.StoredBefore,
		RationFullAt: c.RationFullAt, Summary: handlercommit.Summary(c.Summary),
	}
}

// CheckpointOf is the inverse of [StoredCheckpoint].
func CheckpointOf(c *handlercommit.Checkpoint) Checkpoint {
	return Checkpoint{
		Log: c.Log, Owner: Owner(c.Owner), Replayed: c.Replayed, StoredBefore: c.StoredBefore,
		RationFullAt: c.RationFullAt, Summary: Summary(c.Summary),
	}
}
