package takeover

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service"
)

// A victim describes the instance that is killed, by the roles of its broker.
type victim struct {
	name                           string
	dialled                        bool
	leads, coordinates, controller bool
}

// A moment is the time of a kill.
type moment struct {
	after      time.Duration // since the first events were sent
	busy       bool          // events keep coming, so the handler alternates between two IDs
	slowLeader bool          // the victim's offsets arrive before its batches, instead of after them
	shared     bool          // all instances write to one partition too
}

// moments returns n moments that are spread over a transaction, in each variant.
func moments(n int) (all []moment) {
	const transactionTime = 64 * time.Millisecond
	for i := range n {
		m := moment{after: transactionTime * time.Duration(2*i+1) / time.Duration(2*n), busy: i&1 != 0, slowLeader: i&2 != 0, shared: i&4 == 0}
		if m.busy {
			m.after += 500 * time.Millisecond
		}
		all = append(all, m)
	}
	return all
}

// pauses has the longest delays of output.
type pauses struct {
	own       time.Duration // in the victim's partitions
	survivors time.Duration // in the other partitions
	shared    time.Duration // of the survivors' output in a partition that the victim writes to as well
}

func TestKillPausesOnlyTheVictimsPartitions(t *testing.T) {
	for _, v := range []victim{
		{name: "dialled", dialled: true},
		{name: "follower"},
		{name: "coordinator", coordinates: true},
		{name: "leader", leads: true},
		{name: "leader and coordinator", leads: true, coordinates: true},
		{name: "all roles", leads: true, coordinates: true, controller: true},
	} {
		othersLimit := time.Second
		if v.leads || v.coordinates { // they wait for the failover too
			othersLimit = 2 * time.Second
		}
		for _, session := range []time.Duration{time.Second, 10 * time.Second} {
			t.Run(fmt.Sprintf("%s/session %v", v.name, session), func(t *testing.T) {
				var worst pauses
				for _, m := range moments(sample.Of(32)) {
					var got pauses
					synctest.Test(t, func(t *testing.T) { got = measureKill(t, v, session, m) })
					assert.Less(t, got.own, session+time.Second, "%+v", m)
					assert.Less(t, got.survivors, othersLimit, "%+v", m)
					if v.dialled { // only its session tells of its death
						assert.Less(t, got.shared, session+time.Second, "%+v", m)
					} else {
						assert.Less(t, got.shared, 2*time.Second, "%+v", m)
					}
					worst = pauses{max(worst.own, got.own), max(worst.survivors, got.survivors), max(worst.shared, got.shared)}
				}
				t.Logf("own partitions %v, others %v, shared output %v", worst.own, worst.survivors, worst.shared)
			})
		}
	}
}

func measureKill(t *testing.T, v victim, session time.Duration, m moment) (got pauses) {
	f := newFleet(t)
	id, spare := f.others[0], f.controller
	switch {
	case v.dialled:
		id = dialled
	case v.controller:
		id, spare = spare, id
	}
	leader, coordinator := spare, f.others[1]
	if v.leads {
		leader = id
	}
	if v.coordinates {
		coordinator = id
	}
	outputs := []service.Topic[event]{results}
	if m.shared {
		outputs = append(outputs, shared)
	}
	f.startHandlers(session, outputs, id, spare, f.others[1])
	f.send(time.Hour)()
	f.awaitOutput()
	f.place(leader, coordinator)
	require.Contains(t, f.owner, id)

	f.delayLinks(2 * time.Millisecond)
	slow := coordinator
	if m.slowLeader {
		slow = leader
	}
	if slow != id {
		f.Delay(id, slow, 15*time.Millisecond)
	}
	interval := time.Hour
	if m.busy {
		interval = 5 * time.Millisecond
	}
	stop := f.send(interval)
	time.Sleep(m.after)
	f.kill(id)
	stop()
	stop = f.send(200 * time.Millisecond)
	time.Sleep(session + time.Second)
	stop()
	f.awaitOutput()

	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range samsa.PartitionID(partitions) {
		if f.owner[p] == id {
			got.own = max(got.own, f.pause["results"][p])
			continue
		}
		got.survivors = max(got.survivors, f.pause["results"][p])
		if m.shared {
			got.shared = max(got.shared, f.pause["shared"][p])
		}
	}
	return got
}
