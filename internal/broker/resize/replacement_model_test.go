package resize

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

const replicaBytes = 100

// A lossModel is a [model] whose controller replaces lost brokers.
type lossModel struct {
	*model
	presence presence
	slots    tally       // how many replicas fit on a broker; zero means any number
	adjust   func(usage) // if set, changes what the brokers report
}

// newLossModel returns a cluster with the voters 1 to 3, and one broker for each letter of racks.
func newLossModel(t *testing.T, racks string) *lossModel {
	m := &lossModel{model: newEmptyModel(t, 1, 2, 3), slots: make(tally)}
	m.racks = make(map[partition.BrokerID]string)
	for i, rack := range racks {
		m.racks[partition.BrokerID(i+1)] = string(rack)
	}
	m.start(1, 2, 3)
	return m
}

func (m *lossModel) startAll() {
	for id := range partition.BrokerID(len(m.racks)) {
		m.start(id + 1)
	}
}

func (m *lossModel) startWithEmptyDisk(id partition.BrokerID) {
	m.send(control.RegisterRequest{Release: upgrade.Release, Broker: partition.Broker{ID: id, Addr: fmt.Sprint(id), Rack: m.racks[id], Directory: m.uuid(), Incarnation: m.uuid()}})
	m.heartbeat(id)
}

func (m *lossModel) pass(d time.Duration) census {
	m.presence.observe(m.now, m.table.Brokers())
	m.now = m.now.Add(d)
	return m.presence.observe(m.now, m.table.Brokers())
}

func (m *lossModel) usage() usage {
	used := make(usage)
	for _, b := range m.table.Brokers() {
		disk := diskUsage{free: -1, replicas: make(sizes)}
		for id, s := range m.table.All() {
			if slices.Contains(s.ISR, b.ID) || slices.Contains(s.Origin, b.ID) {
				disk.replicas[id] = replicaBytes
			}
		}
		if n := m.slots[b.ID]; n > 0 {
			disk.total = int64(n) * replicaBytes * 10 / 9
			disk.free = max(0, disk.total-int64(len(disk.replicas))*replicaBytes)
		}
		if !b.Fenced {
			used[b.ID] = disk
		}
	}
	if m.adjust != nil {
		m.adjust(used)
	}
	return used
}

// replace performs the chosen ones of the steps that are due. No step may be refused, cost the quorum its
// majority, stop the writes to a partition, or take a replica from a broker that is not lost.
func (m *lossModel) replace(chosen func() bool) Steps {
	brokers, before := m.pass(0), m.writable()
	steps := replacementSteps(m.cluster(), brokers, m.usage())
	if v := steps.Voter; v != nil && chosen() {
		m.voters = slices.Sorted(slices.Values(without(append(ids{v.Add}, m.voters...), ids{v.Remove, partition.NoBroker})))
		require.True(m.t, m.hasMajority(), "voters %v after %+v", m.voters, v)
	}
	for _, req := range steps.Requests {
		if move, ok := req.(control.ReplaceReplicas); ok {
			s, _ := m.table.Partition(move.ID)
			evicted := without(intersect(intendedReplicas(s), move.Home), slices.Concat(move.Target, s.Adding()))
			require.Empty(m.t, without(evicted, brokers.lost), "%+v of %+v", move, s)
			require.Len(m.t, move.Target, len(intendedReplicas(s)))
		}
		if chosen() {
			require.NoError(m.t, m.change(control.ResizeStep{Version: m.table.Resize().Version, Request: req}), "%+v", req)
		}
	}
	after := m.writable()
	for id := range before {
		require.True(m.t, after[id], "%+v stopped the writes to %v", steps, id)
	}
	return steps
}

// settle lets time pass, performs all steps, and returns the remaining obstacles.
func (m *lossModel) settle(d time.Duration) string {
	m.pass(d)
	for range 50 {
		m.catchUp(always)
		if steps := m.replace(always); steps.Voter == nil && len(steps.Requests) == 0 {
			return fmt.Sprint(steps.Waiting)
		}
	}
	m.t.Fatalf("the replacement does not end: %+v", m.replace(always))
	return ""
}

func (m *lossModel) layout() map[partition.ID]ids {
	all := make(map[partition.ID]ids)
	for id, s := range m.table.All() {
		all[id] = s.Replicas
	}
	return all
}

// Each seed is a year in which machines are lost, and return at any step with or without their disks,
// while the controller changes and steps get lost.
func TestRandomLossesAreRepairedAndLeaveNoTrace(t *testing.T) {
	sample.Heavy(t)
	for seed := range uint64(sample.Of(400)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runRandomLosses(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func runRandomLosses(t *testing.T, rng *rand.Rand) {
	m := newLossModel(t, []string{"abcd", "abcde", "abcab", "abcabc", "aabbaab"}[rng.IntN(5)])
	all := ids{1, 2, 3, 4, 5, 6, 7}[:len(m.racks)]
	if m.startAll(); len(all) >= 5 && rng.IntN(3) == 0 {
		m.voters = all[:5]
	}
	m.mustCreate(config{Name: topics.Offsets, Partitions: 2}, config{Name: "default", Partitions: 5},
		config{Name: "other", Partitions: 2, Replicas: 1 + rng.IntN(4)}, config{Name: "explicit"})
	explicit := partitionID(m.topic("explicit"), 0)
	require.NoError(t, m.change(partition.ReassignRequest{ID: explicit, Replicas: ids{2, 3, 4}}))
	m.settle(0)
	layout, voters := m.layout(), m.voters
	often := func() bool { return rng.IntN(3) > 0 }
	for range 12 {
		for range rng.IntN(40) {
			switch id := all[rng.IntN(len(all))]; rng.IntN(14) {
			case 0, 1:
				if m.kill(id); !m.hasMajority() {
					m.start(id)
				}
			case 2, 3:
				m.start(id)
			case 4:
				if !m.cluster().isActive(id) {
					m.startWithEmptyDisk(id)
				}
			case 5:
				m.failOver()
			case 6, 7:
				m.pass(time.Duration(rng.IntN(120)) * time.Minute)
			case 8:
				m.catchUp(often)
			default:
				m.replace(often)
			}
		}
		m.settle(30 * 24 * time.Hour)
		live := filter(all, m.cluster().isActive)
		require.LessOrEqual(t, len(m.voters), len(voters)) // a seat stays vacant if its last candidate has died
		require.Len(t, intersect(m.voters, live), min(len(voters), len(live)))
		require.Equal(t, layout[explicit], m.layout()[explicit])
		for id, s := range m.table.All() {
			if id != explicit && s.Leader != partition.NoBroker {
				require.Len(t, s.ISR, min(len(layout[id]), len(live)), "%+v with the brokers %v", s, live)
			}
		}
	}
	m.startAll()
	m.settle(replaceAfter)
	require.Equal(t, layout, m.layout())
	require.Equal(t, voters, m.voters)
	require.False(t, hasStandIns(m.table.Image(partition.UUID{}, 0, nil)))
}
