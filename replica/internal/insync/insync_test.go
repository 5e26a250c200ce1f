package insync

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

type (
	ids   = []partition.BrokerID
	state = partition.State
)

var (
	start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	rides = partition.ID{Topic: partition.UUID{1}}

	allInSync = state{Replicas: ids{1, 2, 3}, ISR: ids{1, 2, 3}, Leader: 1}
	without3  = state{Replicas: ids{1, 2, 3}, ISR: ids{1, 2}, Leader: 1}
	offline   = state{Replicas: ids{1, 2, 3}, ELR: ids{1, 2}}
	adding3   = state{Replicas: ids{1, 2, 3}, Origin: ids{1, 2}, Target: ids{1, 2, 3}, ISR: ids{1, 2}, Leader: 1}
)

// newTable returns a table with one partition and three brokers, of which the third has the status
// flags of third.
func newTable(t *testing.T, s state, minISR int, third partition.Broker) *partition.Table {
	third.ID = 3
	table, err := partition.Restore(partition.Image{
		Brokers: []partition.Broker{{ID: 1}, {ID: 2}, third},
		Topics:  []partition.Topic{{ID: rides.Topic, Config: partition.TopicConfig{Name: "rides", MinISR: minISR}, Partitions: []*state{&s}}},
	})
	require.NoError(t, err)
	return table
}

// In each case the tracker belongs to broker 3. A state is applied, a Broker sets that broker's
// status, a duration advances the clock, and a bool is the expected result of a check.
func TestTrackerReportsLaggingReplicas(t *testing.T) {
	const inSync, lagging = true, false
	type snapshot struct{}
	for name, steps := range map[string][]any{
		"no partition":                       {state{Replicas: ids{1, 2}, ISR: ids{1}, Leader: 1}, inSync},
		"only other replicas lag":            {state{Replicas: ids{1, 2, 3}, ISR: ids{3}, Leader: 3}, inSync},
		"catching up after a start":          {without3, lagging, allInSync, inSync},
		"no grace before the first success":  {allInSync, without3, lagging},
		"brief lag":                          {allInSync, inSync, without3, gracePeriod - 1, inSync},
		"lasting lag":                        {allInSync, inSync, without3, gracePeriod, lagging},
		"other changes do not extend grace":  {allInSync, inSync, without3, gracePeriod - 1, without3, time.Second, lagging},
		"each lag has its own grace":         {allInSync, inSync, without3, gracePeriod - 1, allInSync, without3, time.Second, inSync},
		"no grace after a failure":           {allInSync, inSync, without3, gracePeriod, lagging, allInSync, without3, lagging},
		"no grace after fencing":             {allInSync, inSync, partition.Broker{Fenced: true}, without3, partition.Broker{}, lagging},
		"no grace with a full disk":          {allInSync, inSync, partition.Broker{Full: true}, without3, lagging},
		"no grace after a snapshot":          {allInSync, inSync, without3, snapshot{}, lagging},
		"full disk within the ISR":           {allInSync, partition.Broker{Full: true}, inSync},
		"offline partition":                  {offline, inSync, time.Hour, inSync},
		"no grace once it has a leader":      {offline, inSync, without3, lagging},
		"initial copy":                       {adding3, inSync, time.Hour, inSync},
		"replica that a reassignment keeps":  {state{Replicas: ids{2, 3, 1}, Origin: ids{1, 3}, Target: ids{2, 3}, ISR: ids{1}, Leader: 1}, lagging},
		"replica that has yet to be removed": {state{Replicas: ids{1, 2, 3}, Origin: ids{1, 3}, Target: ids{1, 2}, ISR: ids{1}, Leader: 1}, lagging},
	} {
		t.Run(name, func(t *testing.T) {
			tracker, now, s, self := NewTracker(3), start, allInSync, partition.Broker{}
			for i, step := range steps {
				switch step := step.(type) {
				case state:
					s = step
					tracker.Applied(now, newTable(t, s, 2, self), []partition.ID{rides})
				case partition.Broker:
					self = step
					tracker.Applied(now, newTable(t, s, 2, self), nil)
				case snapshot:
					tracker.Reset()
				case time.Duration:
					now = now.Add(step)
				case bool:
					require.Equal(t, step, len(tracker.Check(now, newTable(t, s, 2, self))) == 0, "step %d", i)
				}
			}
		})
	}
}

// In each case broker 1 is about to stop.
func TestAwaitedPartitionOnlyIfWaitingPreservesMinISR(t *testing.T) {
	for _, tt := range []struct {
		name   string
		state  state
		minISR int
		third  partition.Broker
		want   bool
	}{
		{name: "enough replicas remain", state: allInSync, minISR: 2},
		{name: "enough remain without the lagging one", state: without3, minISR: 1},
		{name: "a replica is catching up", state: without3, minISR: 2, want: true},
		{name: "last member of the ISR", state: state{Replicas: ids{1, 3}, ISR: ids{1}, Leader: 1}, minISR: 1, want: true},
		{name: "only replica", state: state{Replicas: ids{1}, ISR: ids{1}, Leader: 1}, minISR: 1},
		{name: "not in the ISR", state: state{Replicas: ids{1, 2, 3}, ISR: ids{2}, Leader: 2}, minISR: 2},
		{name: "MinISR needs all replicas", state: without3, minISR: 3},
		{name: "the other replica is down", state: without3, minISR: 2, third: partition.Broker{Fenced: true}},
		{name: "the other replica is stopping", state: without3, minISR: 2, third: partition.Broker{Stopping: true}},
		{name: "the other replica's disk is full", state: without3, minISR: 2, third: partition.Broker{Full: true}},
		{name: "an initial copy may take hours", state: adding3, minISR: 2},
	} {
		_, got := AwaitedPartition(newTable(t, tt.state, tt.minISR, tt.third), 1)
		require.Equal(t, tt.want, got, tt.name)
	}
}

func TestInitialCopyOfOffsetsCountsWhileReplicasAreMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		state  state
		counts bool
	}{
		"second replica": {state{Replicas: ids{1, 3}, Origin: ids{1}, Target: ids{1, 3}, ISR: ids{1}, Leader: 1}, true},
		"third replica":  {adding3, true},
		"replacement":    {state{Replicas: ids{1, 3, 2}, Origin: ids{1, 2}, Target: ids{1, 3}, ISR: ids{1}, Leader: 1}, true},
		"move":           {state{Replicas: ids{1, 3, 2}, Origin: ids{1, 2}, Target: ids{1, 3}, ISR: ids{1, 2}, Leader: 1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := partition.TopicConfig{Name: topics.Offsets, MinISR: len(tt.state.ISR)}
			table, err := partition.Restore(partition.Image{
				Brokers: []partition.Broker{{ID: 1}, {ID: 2}, {ID: 3}},
				Topics:  []partition.Topic{{ID: partition.UUID{1}, Config: cfg, Partitions: []*state{&tt.state}}},
			})
			require.NoError(t, err)
			require.Equal(t, tt.counts, len(NewTracker(3).Check(start, table)) > 0)
			_, awaited := AwaitedPartition(table, 1)
			require.Equal(t, tt.counts, awaited)
		})
	}
}
