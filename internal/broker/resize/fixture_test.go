package resize

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// A fixture describes one state of a cluster of the brokers 1 to 5, whose controller is broker 1.
// Unlike a [model], it does not react to steps.
type fixture struct {
	phase           partition.ResizePhase // running by default
	version         int64                 // 1 by default
	goal, voters    ids                   // 1, 2 and 3 by default
	formerVoters    ids                   // the voters by default
	learners        ids
	drained         ids
	down, stopping  ids
	full, voterOnly ids
	topics          topicsByName
	bytesPerSecond  int64
	noController    bool
}

type topicsByName map[string]topicFixture

type topicFixture struct {
	has, wants partition.Replication
	partitions []state
}

// topicOf returns a topic that a resize gives the default replication.
func topicOf(replicas, minISR int, partitions ...state) topicFixture {
	return topicFixture{has: partition.Replication{Replicas: replicas, MinISR: minISR}, partitions: partitions}
}

// chosen makes the topic keep its replication.
func (t topicFixture) chosen() topicFixture {
	t.wants = t.has
	return t
}

type state partition.State

// on returns a healthy partition.
func on(replicas ...partition.BrokerID) state {
	return state{Replicas: replicas, ISR: slices.Sorted(slices.Values(replicas)), Leader: replicas[0]}
}

// inSync sets the ISR, whose first member leads.
func (s state) inSync(isr ...partition.BrokerID) state {
	s.ISR, s.Leader = slices.Sorted(slices.Values(isr)), cmp.Or(isr...)
	return s
}

func (s state) offline() state { return s.inSync() }

func (s state) movingTo(target ...partition.BrokerID) state {
	s.Origin, s.Target, s.Replicas = s.Replicas, target, slices.Concat(target, without(s.Replicas, target))
	return s
}

func (s state) times(n int) []state { return slices.Repeat([]state{s}, n) }

func orDefault(brokers, fallback ids) ids {
	if brokers == nil {
		return fallback
	}
	return brokers
}

// idOf returns the ID of a fixture's partition. Topics are identified by their first letter.
func idOf(topic string, n partition.PartitionID) partition.ID {
	return partition.ID{Topic: partition.UUID{topic[0]}, Partition: n}
}

func (f fixture) image() partition.Image {
	voters := orDefault(f.voters, ids{1, 2, 3})
	im := partition.Image{
		Offset: 100, Level: partition.NewestLevel, Controller: 1, Voters: voters,
		Replication: make(map[partition.UUID]partition.ReplicationHistory),
		Resize: partition.Resize{
			Version: cmp.Or(f.version, 1), Phase: cmp.Or(f.phase, partition.ResizeRunning), Brokers: orDefault(f.goal, ids{1, 2, 3}),
			FormerVoters: orDefault(f.formerVoters, voters), Drained: f.drained, BytesPerSecond: f.bytesPerSecond,
		},
	}
	if f.noController {
		im.Controller = partition.NoBroker
	}
	for _, id := range (ids{1, 2, 3, 4, 5}) {
		im.Brokers = append(im.Brokers, partition.Broker{
			ID: id, Addr: fmt.Sprint(id), Fenced: slices.Contains(f.down, id), Stopping: slices.Contains(f.stopping, id),
			Full: slices.Contains(f.full, id), VoterOnly: slices.Contains(f.voterOnly, id),
		})
	}
	for name, t := range f.topics {
		topic := partition.Topic{ID: idOf(name, 0).Topic, Config: config{Name: name, Replicas: t.has.Replicas, MinISR: t.has.MinISR}}
		for _, s := range t.partitions {
			topic.Partitions = append(topic.Partitions, new(partition.State(s)))
		}
		im.Topics = append(im.Topics, topic)
		im.Replication[topic.ID] = partition.ReplicationHistory{Wanted: t.wants}
	}
	slices.SortFunc(im.Topics, func(a, b partition.Topic) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	return im
}

func (f fixture) cluster(t *testing.T) Cluster {
	c, err := newCluster(f.image())
	require.NoError(t, err)
	c.Learners = f.learners
	return c
}

// planInGoalOrder returns a plan that puts every partition on the first brokers of the goal, so that
// a test does not depend on the layout.
func planInGoalOrder(c Cluster) *Plan {
	plan := newPlan(c)
	for _, topic := range plan.topics {
		for n := range topic.partitions {
			topic.partitions[n] = c.Resize().Brokers[:topic.Replicas]
		}
	}
	return plan
}

// describe returns the short form of a request in which tests state their expectations.
func describe(request any) string {
	switch req := request.(type) {
	case partition.ReassignRequest:
		if req.Replicas == nil {
			return fmt.Sprintf("revert %c/%d", req.ID.Topic[0], req.ID.Partition)
		}
		return fmt.Sprintf("move %c/%d to %v", req.ID.Topic[0], req.ID.Partition, req.Replicas)
	case partition.TransferRequest:
		return fmt.Sprintf("transfer %c/%d", req.ID.Topic[0], req.ID.Partition)
	case partition.AlterTopicRequest:
		return fmt.Sprintf("%c.MinISR=%d", req.Topic[0], req.Config.MinISR)
	case partition.VoterRequest:
		if req.Add != partition.NoBroker {
			return fmt.Sprint("add voter ", req.Add)
		}
		return fmt.Sprint("remove voter ", req.Remove)
	case partition.RemoveBrokerRequest:
		return fmt.Sprint("unregister ", req.Broker)
	case control.ResizeStep:
		return fmt.Sprintf("v%d: %s", req.Version, describe(req.Request))
	case control.FinishResize:
		return "finish"
	}
	return fmt.Sprint(request)
}
