package health

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// collectTransactions lists the unfinished transactions, and then asks the leaders of the blocked
// partitions which ones they wait for. In that order, an old transaction that only a leader knows
// cannot be one that has just ended.
func (c *collector) collectTransactions(ctx context.Context, skipIfUnblocked bool) {
	var blocked []samsa.TopicPartition
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			if p.Undecided > 0 {
				blocked = append(blocked, samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID})
			}
		}
	}
	if skipIfUnblocked && len(blocked) == 0 {
		return
	}
	if err := c.listTransactions(ctx); err != nil {
		c.TransactionsError = err.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/10)
	defer cancel()
	c.mayHideTransactions = len(blocked) > 0 && !c.listsAllTransactions(ctx)
	open := make([][]openAtLeader, len(blocked))
	forEachConcurrently(len(blocked), func(i int) {
		for _, t := range c.askLeader(ctx, blocked[i], partition.InfoRequest{Transactions: true}).Open {
			open[i] = append(open[i], openAtLeader{blocked[i], t.ProducerID, time.Duration(t.AgeMs) * time.Millisecond})
		}
	})
	c.openAtLeaders = slices.Concat(open...)
}

// listsAllTransactions reports whether the ACLs hide no transactional ID from the client.
func (c *collector) listsAllTransactions(ctx context.Context) bool {
	if !c.underACLs {
		return true
	}
	policy, self, err := c.router.ACLs().Cached(ctx) // needs Describe on the cluster, as generated IDs do
	return err == nil && (self == nil || policy.AllowsAll(*self, acl.Describe, acl.TransactionalID))
}

func (c *collector) listTransactions(ctx context.Context) error {
	if usable, err := c.coordinatorsUsable(); !usable {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/4)
	defer cancel()
	var err error
	c.Transactions, err = c.client.Transactions(ctx)
	return err
}

// askLeader sends req once to the leader of a partition of the snapshot. It sets req.ID itself. The
// response is zero after a failure.
func (c *collector) askLeader(ctx context.Context, tp samsa.TopicPartition, req partition.InfoRequest) partition.InfoResponse {
	t, _ := c.router.View.Topic(tp.Topic)
	req.ID = partition.ID{Topic: t.ID, Partition: tp.Partition}
	resp, err := c.router.Info(ctx, c.partition(tp).Leader, req)
	if err != nil || resp.Code != partition.OK {
		return partition.InfoResponse{}
	}
	return resp
}
