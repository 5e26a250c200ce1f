package cluster

import (
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// coordinatorCode returns the code of a coordinator's response, given by pointer.
func coordinatorCode(resp any) partition.Code {
	switch resp := resp.(type) {
	case *group.HeartbeatResponse:
		return resp.Code
	case *group.DescribeResponse:
		return resp.Code
	case *classic.Response:
		return resp.Code
	case *share.Response:
		return resp.Code
	case *offsets.CommitResponse:
		return resp.Code
	case *offsets.FetchResponse:
		return resp.Code
	case *txn.Response:
		return resp.Code
	case *txn.InitResponse:
		return resp.Code
	case *txn.JoinResponse:
		return resp.Code
	case *txn.EndResponse:
		return resp.Code
	case *txn.ResolveResponse:
		return resp.Code
	case *txn.VerdictResponse:
		return resp.Code
	case *txn.ListResponse:
		return resp.Code
	}
	return partition.OK
}
