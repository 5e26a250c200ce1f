package control

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Former names of types.
type (
	// Asked is the former name of [IncomingRequest].
	//
	// Deprecated: Use [IncomingRequest].
	Asked = IncomingRequest

	// Broken is the former name of [LinkBroken].
	//
	// Deprecated: Use [LinkBroken].
	Broken = LinkBroken
)

// Former names of constants.
const (
	// Filled is the former name of [DiskFull].
	//
	// Deprecated: Use [DiskFull].
	Filled = DiskFull

	// Roomy is the former name of [DiskSpaceAvailable].
	//
	// Deprecated: Use [DiskSpaceAvailable].
	Roomy = DiskSpaceAvailable

	// CopyDiscarded is the former name of [ReplicaDiscarded].
	//
	// Deprecated: Use [ReplicaDiscarded].
	CopyDiscarded = ReplicaDiscarded
)

// Heard is the former name of [Controller.LastHeartbeat].
//
// Deprecated: Use [Controller.LastHeartbeat].
func (c *Controller) Heard(id partition.BrokerID) time.Time { return c.LastHeartbeat(id) }

// End is the former name of [Controller.ResignIfDeposed].
//
// Deprecated: Use [Controller.ResignIfDeposed].
func (c *Controller) End(now time.Time, leading bool, term log.Epoch) Output {
	return c.ResignIfDeposed(now, leading, term)
}

// Carry is the former name of [Output.Execute].
//
// Deprecated: Use [Output.Execute].
func (o *Output) Carry(h Host) { o.Execute(h) }
