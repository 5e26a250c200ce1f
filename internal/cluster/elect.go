package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// ElectUnclean forces an election in a partition without a leader, and describes the possible loss.
//
// The metadata names a dead leader until the controller fences it, which takes a session timeout
// after a restart of the cluster. So the response that there is a leader counts only once that
// leader has responded too.
func (ba BrokerAdmin) ElectUnclean(ctx context.Context, topic string, p partition.PartitionID, to partition.BrokerID) (loss string, err error) {
	const verb = "elect a leader of"
	for {
		var id partition.ID
		resp, err := SendPartitionAdminRequest(ctx, ba.router, verb, topic, p, protocol.ElectUnclean, func(seen log.Offset, resolved partition.ID) partition.ElectRequest {
			id = resolved
			return partition.ElectRequest{Seen: seen, ID: id, To: to}
		})
		if err != nil || !strings.HasSuffix(resp.Text, control.NoElectionText) {
			return resp.Text, err
		}
		_, changed := ba.router.View.Changed()
		st, _ := ba.router.View.State(id)
		if ba.leaderResponds(ctx, id, st.Leader) {
			return fmt.Sprintf("broker %d leads: %s", st.Leader, control.NoElectionText), nil
		}
		if err := ba.router.Pause(ctx, changed); err != nil {
			err = ba.router.Explain(ctx, err, OnPartition(topic, p))
			return "", fmt.Errorf("samsa: %s %.300s/%d: broker %d is the leader, but does not respond: %w", verb, topic, p, st.Leader, err)
		}
	}
}

// leaderResponds reports whether a broker confirms that it leads a partition. A client that may not
// describe the topic gets no more than proof that the broker runs.
func (ba BrokerAdmin) leaderResponds(ctx context.Context, id partition.ID, leader partition.BrokerID) bool {
	resp, err := ba.router.Info(ctx, leader, partition.InfoRequest{ID: id})
	return resp.Code == partition.Denied || err == nil && (resp.Code == partition.OK || resp.Code == partition.NotAvailable)
}
