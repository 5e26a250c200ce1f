package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
)

// partitionJSON is the JSON form of a partition.
type partitionJSON struct {
	samsa.PartitionInfo
	Stable *samsa.Offset `json:",omitempty"` // nil unless a transaction is open
}

func newPartitionJSON(info samsa.PartitionInfo) partitionJSON {
	if info.Stable == info.HighWatermark {
		return partitionJSON{PartitionInfo: info}
	}
	return partitionJSON{info, &info.Stable}
}

func showPartition(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		p, err := c.findPartition(c.args[0])
		if err != nil {
			return err
		}
		info, err := p.Info(c.ctx)
		if err != nil {
			return err
		}
		if info.Leader != 0 {
			c.PrintInfo("%s: offsets %s to %s, leader epoch %d", p, formatOffset(info.Start), formatOffset(info.HighWatermark), info.Epoch)
		}
		if info.Stable < info.HighWatermark {
			c.PrintInfo("readers wait at offset %d for an open transaction; see samsa transaction list", info.Stable)
		}
		if err := c.PrintJSONOrTable(newPartitionJSON(info), func(row func(...any)) { writeReplicaTable(info, c.replicaStates(p, info), row) }); err != nil {
			return err
		}
		if info.Leader == 0 {
			return cli.ProblemFoundError(fmt.Sprintf("%s has no leader; samsa status shows the remedy", p))
		}
		return nil
	}
}

// A replicaState is what a broker reports about its replica. The offset and the size are -1 if unknown.
type replicaState struct {
	broker samsa.BrokerID
	live   bool
	end    samsa.Offset
	bytes  int64
}

// replicaStates asks the running brokers of a partition about their replicas.
func (c *invocation) replicaStates(p namedPartition, info samsa.PartitionInfo) []replicaState {
	cluster := c.client.Cluster()
	ctx, cancel := context.WithTimeout(c.ctx, c.timeout/3)
	defer cancel()
	states := make([]replicaState, len(info.Replicas))
	var requests sync.WaitGroup
	for i, id := range info.Replicas {
		if states[i] = (replicaState{id, isBrokerLive(cluster, id), -1, -1}); !states[i].live {
			continue
		}
		requests.Go(func() {
			status, _ := c.client.BrokerStatus(ctx, id) // the details are optional
			for _, r := range status.Replicas {
				if r.TopicPartition == p.topicPartition() {
					states[i].end, states[i].bytes = r.End, r.Bytes
				}
			}
		})
	}
	requests.Wait()
	return states
}

func writeReplicaTable(info samsa.PartitionInfo, replicas []replicaState, row func(...any)) {
	row("REPLICA", "BROKER", "STATE", "END", "LAG", "SIZE", "DAMAGE")
	for _, r := range replicas {
		broker, lag := "away", "-"
		if r.live {
			broker = "live"
		}
		if i := slices.IndexFunc(info.Lag, func(l samsa.Lag) bool { return l.Broker == r.broker }); i >= 0 {
			lag = fmt.Sprint(info.Lag[i].Records)
		}
		row(r.broker, broker, formatReplicaState(info, r.broker), formatCount(int64(r.end)), lag, textfmt.Size(r.bytes), info.Damage[r.broker])
	}
}

func formatReplicaState(info samsa.PartitionInfo, id samsa.BrokerID) string {
	state := "out of sync"
	switch {
	case id == info.Leader:
		state = "leader"
	case slices.Contains(info.ISR, id):
		state = "in sync"
	case slices.Contains(info.ELR, id):
		state = "has all committed records"
	case slices.Contains(info.LastKnownELR, id):
		state = "was in sync, may have lost records"
	}
	switch {
	case slices.Contains(info.Adding, id):
		state += ", being added"
	case slices.Contains(info.Removing, id):
		state += ", being removed"
	}
	return state
}

// findPartitionAndBroker resolves the arguments "PARTITION [BROKER]". The broker is 0 if it is omitted.
func (c *invocation) findPartitionAndBroker() (p namedPartition, info samsa.PartitionInfo, id samsa.BrokerID, err error) {
	if id, err = parseOptionalBrokerID(c.args[1:]...); err != nil {
		return p, info, 0, err
	}
	if p, err = c.findPartition(c.args[0]); err != nil {
		return p, info, 0, err
	}
	if info, err = p.Info(c.ctx); err == nil && id != 0 && !slices.Contains(info.Replicas, id) {
		err = fmt.Errorf("broker %d has no replica of %s; choose one of %s, or add it with samsa partition reassign", id, p, joinBrokerIDs(info.Replicas))
	}
	return p, info, id, err
}

func transferLeader(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		p, info, to, err := c.findPartitionAndBroker()
		if err != nil {
			return err
		}
		to = cmp.Or(to, info.Replicas[0])
		if err := c.confirm("make broker %d the leader of %s", to, p); err != nil {
			return err
		}
		if err := c.wrapChangeError(c.client.TransferLeader(c.ctx, p.topic, p.ID(), to)); err != nil {
			return err
		}
		return c.PrintResult(leaderMove{p.topicPartition(), info.Leader, to}, "broker %d leads %s", to, p)
	}
}

// electionJSON is the JSON output of "partition elect-unclean".
type electionJSON struct {
	samsa.TopicPartition
	Loss string
}

func electUnclean(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		p, info, to, err := c.findPartitionAndBroker()
		if err != nil {
			return err
		}
		if info.Leader != 0 {
			return c.PrintResult(electionJSON{TopicPartition: p.topicPartition()}, "broker %d leads %s, so no election is needed", info.Leader, p)
		}
		replicas := c.replicaStates(p, info)
		if !c.JSON {
			if err := c.PrintJSONOrTable(nil, func(row func(...any)) { writeReplicaTable(info, replicas, row) }); err != nil {
				return err
			}
		}
		var candidates []samsa.BrokerID
		for _, r := range replicas {
			if r.live && (to == 0 || r.broker == to) {
				candidates = append(candidates, r.broker)
			}
		}
		if len(candidates) == 0 {
			return errors.New("only a running broker can be elected; start one that has a replica, or first reassign the partition to a running broker (cancel a resize for that)")
		}
		c.warnOfElectionLoss(p, info, candidates)
		leader := fmt.Sprintf("broker %d", candidates[0])
		if len(candidates) > 1 {
			leader = "the most complete of brokers " + joinBrokerIDs(candidates)
		}
		if err := c.confirm("make %s the leader of %s, and give up the records that it lacks", leader, p); err != nil {
			return err
		}
		loss, err := c.client.ElectUnclean(c.ctx, p.topic, p.ID(), to)
		if err != nil {
			return c.wrapChangeError(err)
		}
		return c.PrintResult(electionJSON{p.topicPartition(), loss}, "%s: %s", p, loss)
	}
}

// warnOfElectionLoss describes the records that the election of one of the candidates may lose.
func (c *invocation) warnOfElectionLoss(p namedPartition, info samsa.PartitionInfo, candidates []samsa.BrokerID) {
	holders := slices.Sorted(slices.Values(slices.Concat(info.ISR, info.ELR, info.LastKnownELR)))
	holders = slices.DeleteFunc(holders, func(id samsa.BrokerID) bool { return slices.Contains(candidates, id) })
	if len(holders) > 0 {
		c.Warn("acknowledged records that are only on %s will be lost for good, even after a restart; to lose nothing, start the missing brokers instead", nameBrokers(holders))
	} else {
		c.Warn("no replica is known to be complete, so acknowledged records may be lost for good")
	}
	c.Warn("%s continues at the END of the elected replica, and reuses the offsets from there on; check the groups that read it", p)
	if topic, _ := c.topicInfo(c.client.Topic(p.topic)); topic.Config.Compact {
		c.Warn("topic %s is compacted, so keys may be lost entirely", p.topic)
	}
}
