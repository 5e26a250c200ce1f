package optional

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/partition"
)

// ShareMetadata is a group.Metadata whose broker serves share groups. Methods of group.Service would make their state
// machine a part of the public API.
type ShareMetadata interface {
	// AttachShareGroups is called by group.NewService.
	AttachShareGroups(ShareStepper)
	// NotifyShareEvents must not block. The context ends with the coordinator's term.
	NotifyShareEvents(term context.Context, group string, e share.Events)
}

// A ShareStepper calls step with the state machine of a share group, which need not exist, and appends its records.
//
// If *term is 0, it is set to the ID of the coordinator's term. Any other ID fails with share.SessionLost.
//
// If step returns true, committed is not nil. It waits until all records up to the step's are committed, and returns
// false if its context or the term ends first. It may be called once.
type ShareStepper func(group string, term *int64, step func(time.Time, *share.Group) bool) (committed func(context.Context) bool, code partition.Code)
