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

// Encode appends m to w.
func (m *DescribeACLsRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.Bool(m.OmitPolicy)
}

func decodeDescribeACLsRequest(head []byte) (DescribeACLsRequest, error) {
	r := wire.NewReader(head)
	m := DescribeACLsRequest{Seen: log.Offset(r.Int64()), OmitPolicy: r.Bool()}
	return m, r.Rest(nil)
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

const aclsRequiredFieldTag = 1

// Encode appends m to w.
func (m *DescribeACLsResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	for _, s := range []string{m.Text, m.Caller.Principal, m.Caller.Host, m.Obstacle} {
		w.String(s)
	}
	w.Bool(m.Policy != nil)
	if m.Policy != nil {
		m.Policy.Encode(w)
	}
	if m.Required {
		w.Field(aclsRequiredFieldTag, func(w *wire.Writer) { w.Bool(true) })
	}
}

func decodeDescribeACLsResponse(head []byte) (DescribeACLsResponse, error) {
	r := wire.NewReader(head)
	m := DescribeACLsResponse{Code: partition.Code(r.Int16())}
	for _, s := range []*string{&m.Text, &m.Caller.Principal, &m.Caller.Host, &m.Obstacle} {
		*s = r.String(len(head))
	}
	if r.Bool() {
		m.Policy = acl.DecodePolicy(r)
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == aclsRequiredFieldTag {
			m.Required = r.Bool()
		}
	})
	return m, err
}
