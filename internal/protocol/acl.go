package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// DescribeACLsRequest is the request of [DescribeACLs].
type DescribeACLsRequest struct {
	Seen       log.Offset // the broker responds once its metadata has reached this offset
	OmitPolicy bool
}

// Layout implements [wire.Message].
func (m *DescribeACLsRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.Bool(&m.OmitPolicy)
}

// DescribeACLsResponse is the response of [DescribeACLs].
type DescribeACLsResponse struct {
	Code   partition.Code
	Text   string      // the reason for a denial
	Policy *acl.Policy // nil if it was omitted, or if the cluster has never had one
	Caller acl.Caller  // the sender, as the broker sees it

	// Obstacle is the reason why this broker cannot enforce ACLs, if there is one.
	Obstacle string
	// Required means that this broker enforces the ACLs whatever the cluster's switch says.
	Required bool
}

// Layout implements [wire.Message].
func (m *DescribeACLsResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.String(&m.Text, wire.NoLimit)
	c.String(&m.Caller.Principal, wire.NoLimit)
	c.String(&m.Caller.Host, wire.NoLimit)
	c.String(&m.Obstacle, wire.NoLimit)
	if c.HasValue(&m.Policy) {
		acl.LayOutPolicy(&m.Policy, c)
	}
	c.Flag(1, &m.Required)
}
