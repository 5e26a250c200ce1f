package resize

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
)

type ids = []partition.BrokerID

// A model is the real controller and planner, with a fake quorum and fake brokers.
type model struct {
	t          testing.TB
	now        time.Time
	table      *partition.Table
	controller *control.Controller
	voters     ids
	plan       *Plan
	racks      map[partition.BrokerID]string
	voterOnly  ids
	serial     int
	copies     int // replicas that steps have added
}

// newModel returns a cluster whose brokers are all voters.
func newModel(t testing.TB, brokers ...partition.BrokerID) *model {
	m := newEmptyModel(t, brokers...)
	m.start(brokers...)
	return m
}

func newEmptyModel(t testing.TB, voters ...partition.BrokerID) *model {
	m := &model{t: t, now: time.Unix(1e9, 0), table: partition.NewTable(), voters: voters}
	m.failOver()
	return m
}

// failOver replaces the controller with one that has only a snapshot.
func (m *model) failOver() {
	var err error
	m.table, err = partition.DecodeSnapshot(m.table.Snapshot())
	require.NoError(m.t, err)
	m.controller, m.plan = control.New(control.Config{}, m.table), nil
	m.step(control.Lead{Term: log.Epoch(m.table.Offset())})
	for _, b := range m.table.Brokers() {
		if !b.Fenced {
			m.heartbeat(b.ID)
		}
	}
}

// step passes an input to the controller, and commits everything that follows from it.
func (m *model) step(in control.Input) {
	for inputs := []control.Input{in}; len(inputs) > 0; inputs = inputs[1:] {
		out := m.controller.Step(m.now, inputs[0])
		for _, r := range out.Replies {
			r.To(r.Value)
		}
		if len(out.Propose) > 0 {
			records, err := partition.DecodeRecords(partition.EncodeRecords(out.Propose))
			require.NoError(m.t, err)
			offset := m.table.Offset() + 1
			inputs = slices.Insert(inputs, 1, control.Input(control.Applied{Offset: offset, Changes: m.table.Apply(offset, records)}))
		}
		for _, ask := range out.Ask {
			resp := control.LogEndsResponse{Broker: ask.Broker, Epoch: ask.Epoch}
			for _, id := range ask.IDs {
				resp.Ends = append(resp.Ends, control.LogEnd{ID: id})
			}
			inputs = append(inputs, control.LogEnds{LogEndsResponse: resp})
		}
	}
}

func (m *model) send(request any) (response any) {
	m.step(control.IncomingRequest{Request: request, Answer: func(v any) { response = v }})
	if response == nil {
		m.t.Fatalf("no response to %+v", request)
	}
	return response
}

func (m *model) change(request any) error {
	return responseError(m.send(request).(partition.ChangeResponse))
}

func (m *model) uuid() partition.UUID {
	m.serial++
	return partition.UUID{1, byte(m.serial >> 8), byte(m.serial)}
}

func (m *model) epoch(id partition.BrokerID) partition.BrokerEpoch {
	b, _ := m.table.Broker(id)
	return b.Epoch
}

func (m *model) heartbeat(id partition.BrokerID) {
	m.send(control.HeartbeatRequest{Broker: id, Epoch: m.epoch(id), Applied: m.table.Offset(), Level: partition.NewestLevel})
}

// start starts those of the brokers that are not running.
func (m *model) start(brokers ...partition.BrokerID) {
	for _, id := range without(brokers, filter(brokers, m.cluster().isActive)) {
		m.send(control.RegisterRequest{Release: upgrade.Release, Broker: partition.Broker{
			ID: id, Addr: fmt.Sprint(id), Rack: m.racks[id], VoterOnly: slices.Contains(m.voterOnly, id),
			Directory: partition.UUID{byte(id)}, Incarnation: m.uuid(),
		}})
		m.heartbeat(id)
	}
}

func (m *model) kill(id partition.BrokerID) {
	m.step(control.LinkBroken{Broker: id, Epoch: m.epoch(id)})
}

func (m *model) create(cfg partition.TopicConfig) partition.Code {
	return m.send(control.CreateTopic{Config: cfg, Topic: m.uuid()}).(partition.CreateTopicResponse).Code
}

func (m *model) mustCreate(configs ...partition.TopicConfig) {
	for _, cfg := range configs {
		require.Equal(m.t, partition.OK, m.create(cfg), cfg.Name)
	}
}

func (m *model) topic(name string) partition.Topic {
	topic, ok := m.table.Topic(name)
	require.True(m.t, ok, name)
	return topic
}

func (m *model) replication(name string) [2]int {
	cfg := m.topic(name).Config
	return [2]int{cfg.Replicas, cfg.MinISR}
}

func (m *model) request(req partition.ResizeRequest) error {
	return m.change(control.Resize{ResizeRequest: req, Voters: m.voters})
}

func (m *model) cluster() Cluster {
	return Cluster{Table: m.table, Voters: m.voters}
}

// catchUp lets the running replicas of the chosen partitions join the ISR.
func (m *model) catchUp(chosen func() bool) {
	for _, topic := range m.table.Topics() {
		for n := range topic.Partitions {
			id := partitionID(topic, n)
			s, _ := m.table.Partition(id)
			live := filter(s.Replicas, m.cluster().isActive)
			if s.Leader == partition.NoBroker || len(live) == len(s.ISR) || !chosen() {
				continue
			}
			req := replica.AlterISR{From: s.Leader, BrokerEpoch: m.epoch(s.Leader), ID: id, Epoch: s.Epoch, PartitionEpoch: s.PartitionEpoch}
			for _, member := range live {
				req.ISR = append(req.ISR, partition.Member{ID: member, Epoch: m.epoch(member)})
			}
			m.send(req)
		}
	}
}

func always() bool { return true }

func (m *model) writable() map[partition.ID]bool {
	all := make(map[partition.ID]bool)
	for id, s := range m.table.All() {
		if s.Leader != partition.NoBroker && len(s.ISR) >= m.table.MinISR(id) {
			all[id] = true
		}
	}
	return all
}

func (m *model) hasMajority() bool {
	return 2*len(filter(m.voters, m.cluster().isActive)) > len(m.voters)
}

// round performs the chosen ones of the steps that are due. No step may be refused, cost the quorum
// its majority, or stop the writes to a partition.
func (m *model) round(chosen func() bool) Steps {
	if !m.table.Resize().InProgress() {
		return Steps{}
	}
	m.plan = m.plan.Update(m.cluster())
	steps, version, before := m.plan.Next(m.cluster()), m.table.Resize().Version, m.writable()
	if v := steps.Voter; v != nil && v.Add != partition.NoBroker {
		require.True(m.t, m.cluster().isActive(v.Add), "new voter %d is down", v.Add)
		m.voters = slices.Sorted(slices.Values(append(ids{v.Add}, m.voters...)))
	} else if v != nil {
		m.voters = without(m.voters, ids{v.Remove})
	}
	require.True(m.t, m.hasMajority(), "voters %v after %+v", m.voters, steps.Voter)
	for _, req := range steps.Requests {
		if !chosen() {
			continue
		}
		if move, ok := req.(partition.ReassignRequest); ok {
			s, _ := m.table.Partition(move.ID)
			m.copies += len(without(move.Replicas, s.Replicas))
		}
		if err := m.change(control.ResizeStep{Version: version, Request: req}); err != nil {
			m.t.Fatalf("%T%+[1]v: %v", req, err)
		}
	}
	after := m.writable()
	for id := range before {
		if s, _ := m.table.Partition(id); !after[id] {
			m.t.Fatalf("%+v stopped the writes to %+v", steps, s)
		}
	}
	return steps
}

// finish runs the resize to its end.
func (m *model) finish() {
	var steps Steps
	for range 200 {
		m.catchUp(always)
		if steps = m.round(always); !m.table.Resize().InProgress() {
			return
		}
	}
	m.t.Fatalf("resize %+v does not end; last steps: %+v", m.table.Resize(), steps)
}

// resizeTo starts the brokers, and resizes the cluster to them.
func (m *model) resizeTo(brokers ...partition.BrokerID) {
	m.start(brokers...)
	require.NoError(m.t, m.request(partition.ResizeRequest{Brokers: brokers}))
	m.finish()
}

// load returns the replicas and the leaderships of each broker.
func (m *model) load() (replicas, leaders tally) {
	replicas, leaders = make(tally), make(tally)
	for _, s := range m.table.All() {
		leaders[s.Leader]++
		for _, id := range s.Replicas {
			replicas[id]++
		}
	}
	return replicas, leaders
}
