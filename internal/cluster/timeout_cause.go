package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// IsUnexplainedTimeout reports whether err is a timeout that includes no response of a broker. A
// request gets none while it waits for a leader, or behind other requests.
func IsUnexplainedTimeout(err error) bool {
	_, hasResponse := errors.AsType[partition.Code](err)
	return !hasResponse && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, produce.ErrTimeout))
}

// ExplainTimeout adds the first unavailable partition of the topics to an unexplained timeout. It
// returns any other error unchanged.
func (r *Router) ExplainTimeout(err error, topics ...string) error {
	if !IsUnexplainedTimeout(err) {
		return err
	}
	for _, name := range topics {
		t, _ := r.View.Topic(name)
		for p := range partition.PartitionID(len(t.Partitions)) {
			if outage := r.DescribeOutage(t, p); outage != "" {
				return fmt.Errorf("%w; %s", err, outage)
			}
		}
	}
	return err
}

// DescribeOutage returns why the metadata shows a partition as unavailable, or "" if it does not.
func (r *Router) DescribeOutage(t partition.Topic, p partition.PartitionID) string {
	id := partition.ID{Topic: t.ID, Partition: p}
	switch st, known := r.View.State(id); {
	case !known, r.PartitionAvailable(id):
		return ""
	case st.Leader == partition.NoBroker:
		return fmt.Sprintf("%s/%d has no leader, because none of its in-sync replicas is available", t.Config.Name, p)
	}
	return fmt.Sprintf("%s/%d has fewer replicas in sync than MinISR", t.Config.Name, p)
}
