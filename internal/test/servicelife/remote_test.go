package servicelife

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/samsalog/samsa"
)

// maxRemoteSleep is the longest pause that the remote process lives through. Its polls and
// reconnections would make longer ones expensive.
const maxRemoteSleep = 2 * time.Minute

var (
	sessions = samsa.JSON[int]("sessions")

	// A tombstone in another partition than its key's value counts only for as long as it is retained.
	sessionsTopic = samsa.TopicConfig{Name: sessions.Name, Partitions: 2, Compact: true, TombstoneRetention: -1}
)

// A remoteProcess is a second process of the service, with a dialed client. It keeps running while the
// brokers restart, crash, and are restored from the backup.
type remoteProcess struct {
	client   *samsa.Client
	totals   *samsa.Table[total]
	sessions *samsa.Table[int]
	member   *workers    // nil unless the process is a member of totalGroup
	app      *runningApp // nil unless it runs a second instance of the agenda
}

func (sim *simulation) startRemote() {
	if sim.remote != nil {
		return
	}
	sim.logEvent("start the remote process")
	client, err := sim.cluster.Dial(sim.ctx)
	sim.must(err)
	sim.remote = &remoteProcess{client: client}
	sim.remote.totals, err = totals.OpenTable(sim.ctx, client)
	sim.must(err)
	sim.remote.sessions, err = sessions.OpenTable(sim.ctx, client)
	sim.must(err)
}

func (sim *simulation) stopRemote() {
	if sim.remote == nil {
		return
	}
	sim.logEvent("stop the remote process")
	if sim.remote.member != nil {
		sim.remote.member.crashed.Store(true) // its last commit fails if the brokers are down
		sim.remote.leaveGroup()
	}
	if app := sim.remote.app; app != nil {
		app.crashed.Store(true)
		app.stopAndWait()
	}
	_ = sim.remote.client.Close()
	sim.remote = nil
}

func (p *remoteProcess) leaveGroup() {
	p.member.stopAndWait()
	p.member = nil
}

// rebalanceTotals makes the remote process join or leave totalGroup while payments are in progress.
func (sim *simulation) rebalanceTotals() {
	sim.startWorkers()
	sim.sendPayments()
	if p := sim.remote; p.member != nil {
		sim.logEvent("the remote process leaves %s", totalGroup)
		p.leaveGroup()
	} else {
		sim.logEvent("the remote process joins %s", totalGroup)
		ctx, w := sim.newWorkers()
		p.member = w
		p.member.start(ctx, func() error { return sim.keepTotals(ctx, p.client, p.totals) })
	}
	sim.sendPayments()
}

// sessionKeys returns keys of partition 0 that the other hash places elsewhere. In the opposite case, a
// table would take a tombstone for the cleanup of a move, because a restored topic may have grown.
func sessionKeys() (keys []string) {
	for i := 0; len(keys) < 2; i++ {
		key := fmt.Sprint("session-", i)
		own, _ := samsa.Murmur2.Partition([]byte(key), sessionsTopic.Partitions)
		other, _ := samsa.XXHash64.Partition([]byte(key), sessionsTopic.Partitions)
		if own == 0 && other != own {
			keys = append(keys, key)
		}
	}
	return keys
}

// changeSessions writes values and tombstones. Some come from a producer that uses the other key hash.
func (sim *simulation) changeSessions() {
	sim.startRemote()
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	sim.must(err)
	defer producer.Close()
	for range 8 {
		key, value := pick(sim, sessionKeys()...), sim.rng.IntN(1000)
		rec, encodeErr := sessions.Record([]byte(key), value)
		sim.sessions[key] = value
		if sim.oneIn(2) {
			rec.Value = nil
			delete(sim.sessions, key)
		}
		rec.Partition, _ = pick(sim, samsa.XXHash64, samsa.Murmur2).Partition(rec.Key, sessionsTopic.Partitions)
		sim.logEvent("set %s to %q in partition %d", key, rec.Value, rec.Partition)
		_, err := producer.Send(sim.ctx, rec)
		sim.must(errors.Join(encodeErr, err))
		sim.sleep(10 * time.Millisecond) // timestamps order a key's records in different partitions
		sim.checkSessions()
	}
}

// checkRemote compares the tables of the remote process, if that is running, with the model.
func (sim *simulation) checkRemote() {
	if sim.remote == nil {
		return
	}
	sim.checkSessions()
	_ = sim.checkLedger()
}

func (sim *simulation) checkSessions() {
	got := readTable(sim, sim.remote.sessions)
	sim.require(maps.Equal(got, sim.sessions), "table", "the table of sessions has %v instead of %v", got, sim.sessions)
}
