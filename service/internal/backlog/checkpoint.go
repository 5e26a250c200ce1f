package backlog

import (
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// These types are stored in the commit metadata.
type (
	// A Checkpoint is the part of a commit that describes the wait log.
	Checkpoint = handlercommit.Checkpoint
	// A Summary describes the jobs for monitoring.
	Summary = handlercommit.Summary
)
