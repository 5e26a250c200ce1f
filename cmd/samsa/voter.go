package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/health"
)

// voterJSON is the JSON output of "voter list" for one voter.
type voterJSON struct {
	ID         samsa.BrokerID
	Addr       string
	Live       bool
	Controller bool
	Vote       string // "yes", "lost" or "unknown"
}

func listVoters(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		report := c.checkHealth(true)
		cluster := report.Cluster
		var voters []voterJSON
		for _, id := range cluster.Voters {
			v := voterJSON{ID: id, Controller: id == cluster.Controller, Vote: "unknown"}
			// A voter that has never started is not registered.
			if i := slices.IndexFunc(report.Brokers, func(b health.Broker) bool { return b.ID == id }); i >= 0 {
				b := report.Brokers[i]
				v.Addr, v.Live, v.Vote = b.Addr, isLive(b.BrokerInfo), newBrokerState(b).Vote
			}
			voters = append(voters, v)
		}
		return cli.PrintList(&c.Console, voters, []any{"VOTER", "ADDRESS", "STATE", "VOTE"}, func(v voterJSON) []any {
			state := "never started"
			if b, err := findBroker(cluster, v.ID); err == nil {
				state = formatBrokerState(b, cluster.Controller)
			}
			return []any{v.ID, cmp.Or(v.Addr, "-"), state, v.Vote}
		})
	}
}

func addVoters(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		ids, err := parseBrokerIDs(c.args...)
		if err != nil {
			return err
		}
		for _, id := range ids {
			for !isBrokerLive(c.client.Cluster(), id) { // a script may have started it a moment ago
				c.ShowProgress("waiting for broker %d to start", id)
				if !c.pause(250 * time.Millisecond) {
					return fmt.Errorf("broker %d is not running, and a new voter must copy the metadata; start it first", id)
				}
			}
		}
		cluster := c.client.Cluster()
		after := slices.Compact(slices.Sorted(slices.Values(slices.Concat(cluster.Voters, ids))))
		// A listed voter may have lost its vote, so the request is sent for it too.
		if err := c.confirm("add %s to the voters. %s. Go on", joinBrokerIDs(ids), describeQuorum(after)); err != nil {
			return err
		}
		return c.changeVoters(ids, true)
	}
}

func removeVoters(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		ids, err := parseBrokerIDs(c.args...)
		if err != nil {
			return err
		}
		cluster := c.client.Cluster()
		for _, id := range ids {
			if _, err := findBroker(cluster, id); err != nil && !slices.Contains(cluster.Voters, id) {
				return err
			}
		}
		after := slices.DeleteFunc(slices.Clone(cluster.Voters), func(id samsa.BrokerID) bool { return slices.Contains(ids, id) })
		if len(after) == 0 {
			return fmt.Errorf("a cluster needs a voter, and %s are all that it has; add another one first with samsa voter add", joinBrokerIDs(cluster.Voters))
		}
		if err := c.confirm("remove %s from the voters. %s. Go on", joinBrokerIDs(ids), describeQuorum(after)); err != nil {
			return err
		}
		// Stopped voters go first: each of them makes the majority harder to reach.
		stopped := slices.DeleteFunc(slices.Clone(ids), func(id samsa.BrokerID) bool { return isBrokerLive(cluster, id) })
		live := slices.DeleteFunc(ids, func(id samsa.BrokerID) bool { return !isBrokerLive(cluster, id) })
		return c.changeVoters(append(stopped, live...), false)
	}
}

// changeVoters adds or removes one voter after another, as Raft requires.
func (c *invocation) changeVoters(ids []samsa.BrokerID, isVoter bool) error {
	change, done := c.client.RemoveVoter, "broker %d is no longer a voter"
	if isVoter {
		change, done = c.client.AddVoter, "broker %d is a voter"
	}
	for i, id := range ids {
		c.resetTimeout()
		if err := c.wrapChangeError(change(c.ctx, id)); err != nil && i > 0 {
			return fmt.Errorf("%w\nthe change is made for %s", err, joinBrokerIDs(ids[:i]))
		} else if err != nil {
			return err
		}
		c.PrintInfo(done, id)
	}
	return nil
}

// describeQuorum says how many of the given future voters may fail.
func describeQuorum(voters []samsa.BrokerID) string {
	return fmt.Sprintf("The voters are then %s, of which %d may fail", joinBrokerIDs(voters), (len(voters)-1)/2)
}
