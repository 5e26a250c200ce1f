package control

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A randomCluster is a cluster whose brokers start, crash, lose records and restart at random. Each
// replica's log is modelled as a list of leader epochs, and a record is acknowledged once all
// members of the maximal ISR have it. Messages may be delayed, lost or duplicated.
type randomCluster struct {
	*cluster
	rng                       *rand.Rand
	brokers                   []*brokerProcess // indexed by broker ID - 1
	logs                      map[partition.ID][][]log.Epoch
	ackedRecordEpochs         map[partition.ID][]log.Epoch
	outstandingISRProposals   map[partition.ID]replica.AlterISR // each leader's outstanding ISR proposal
	sentProposals             map[uint64]replica.AlterISR       // ISR proposals that await a response, by token
	controllerInbox           []Input                           // inputs in flight to the controller
	delayedInputs             []Input                           // inputs that will arrive much later
	recordsToCommitLate       []partition.Record                // a proposal that was reported as dropped but will still be committed
	committedEntries          [][]partition.Record
	lastLeaderOrFollowerEpoch map[replicaID]log.Epoch // the last epoch in which a replica led or followed in this incarnation
	rebuildingReplicas        map[replicaID]bool      // replicas that were discarded and have not rejoined the ISR
	faultsStopped             bool                    // no more faults are injected
}

// A replicaID identifies one broker's replica of a partition.
type replicaID struct {
	partition.ID
	broker partition.BrokerID
}

// A brokerProcess is the simulated process of one broker.
type brokerProcess struct {
	partition.Broker
	epoch                        partition.BrokerEpoch // 0 if not registered
	up                           bool
	cleanShutdownEpoch           partition.BrokerEpoch
	possiblyIncompletePartitions []partition.ID // kept until a registration has reported them
	lostRecords                  bool           // it has lost records, and the table does not reflect that yet
	wantsShutdown                bool           // it requests a controlled shutdown
	diskFull                     bool           // its disk is full
}

// TestAcknowledgedRecordsSurviveRandomCrashesAcrossBrokerLives runs brokers through random crashes
// and restarts. It checks after every entry that no acknowledged record is lost, and at the end
// that the cluster recovers without intervention.
func TestAcknowledgedRecordsSurviveRandomCrashesAcrossBrokerLives(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(100), func(t *testing.T, seed uint64) {
		first, second := runSeed(t, seed), runSeed(t, seed)
		require.Equal(t, first, second, "one seed, two histories")
	})
}

// runSeed runs one random history and returns the hash of the final table.
func runSeed(t *testing.T, seed uint64) uint64 {
	w := &randomCluster{
		cluster:                   newCluster(t),
		rng:                       rand.New(rand.NewPCG(seed, 1)),
		logs:                      map[partition.ID][][]log.Epoch{},
		ackedRecordEpochs:         map[partition.ID][]log.Epoch{},
		outstandingISRProposals:   map[partition.ID]replica.AlterISR{},
		sentProposals:             map[uint64]replica.AlterISR{},
		lastLeaderOrFollowerEpoch: map[replicaID]log.Epoch{},
		rebuildingReplicas:        map[replicaID]bool{},
	}
	w.committedEntries = [][]partition.Record{{partition.SetLevel{Level: partition.NewestLevel}}} // by newCluster
	w.holdProposals = true
	for id := 1; id <= 4; id++ {
		p := &brokerProcess{Broker: testBroker(partition.BrokerID(id), 0)}
		w.brokers = append(w.brokers, p)
		w.bootBroker(p)
	}
	for range 1500 {
		w.randomStep()
	}
	w.stopFaultsAndCheckRecovery()
	replayed := partition.NewTable()
	for i, records := range w.committedEntries {
		replayed.Apply(log.Offset(i+1), records)
	}
	require.Equal(t, w.table.Hash(), replayed.Hash(), "I31")
	return w.table.Hash()
}

func (w *randomCluster) withProbability(percent int) bool { return w.rng.IntN(100) < percent }

// randomStep advances the clock and performs one random action.
func (w *randomCluster) randomStep() {
	w.now = w.now.Add(time.Duration(w.rng.IntN(100)) * time.Millisecond)
	p := w.brokers[w.rng.IntN(len(w.brokers))]
	switch n := w.rng.IntN(100); {
	case n < 3:
		w.stopBroker(p)
	case n < 14:
		w.bootBroker(p)
	case n < 35:
		w.registerOrHeartbeat(p)
	case n < 38:
		w.send(w.newRequestInput(CreateTopic{Config: w.randomTopicConfig(), Topic: uuid(w.rng.IntN(1 << 30))}))
	case n < 60:
		w.actAsLeader(p)
		w.discardRandomReplicas()
	case n < 80:
		w.deliverQueuedInput()
	case n < 82:
		w.send(LinkBroken{p.ID, w.brokerEpoch(p.ID) - partition.BrokerEpoch(w.rng.IntN(2))})
	case n < 84:
		w.send(Tick{})
	case n < 86:
		w.crashController()
	case n < 90:
		w.deliverStaleProposal()
	case n < 93:
		w.sendAdminRequest()
	case n < 94:
		p.wantsShutdown = p.up
	case n < 95:
		p.diskFull = !p.diskFull
	default:
		w.stepQuorum()
	}
}

func (w *randomCluster) randomTopicConfig() partition.TopicConfig {
	names := []string{"a", "b", "B", "c", OffsetsTopic}
	cfg := partition.TopicConfig{Name: names[w.rng.IntN(len(names))], Partitions: w.rng.IntN(3)}
	if cfg.Name == "c" {
		cfg.Durability, cfg.Replicas = partition.Unsynced, 1+w.rng.IntN(3)
	}
	return cfg
}

// send queues an input for the controller. It may be lost or duplicated.
func (w *randomCluster) send(in Input) {
	if w.faultsStopped || w.withProbability(75) {
		w.controllerInbox = append(w.controllerInbox, in)
	}
	if !w.faultsStopped && w.withProbability(30) {
		w.delayedInputs = append(w.delayedInputs, duplicateInput(w, in))
	}
}

// duplicateInput copies an input. As in the real host, a repeated request gets its own callback and
// a repeated CreateTopic gets a new topic ID, so that a deleted topic's ID never returns.
func duplicateInput(w *randomCluster, in Input) Input {
	asked, ok := in.(IncomingRequest)
	if !ok {
		return in
	}
	switch r := asked.Request.(type) {
	case replica.AlterISR:
		return w.trackProposal(r)
	case CreateTopic:
		r.Topic = uuid(w.rng.IntN(1 << 30)) // the host generates an ID for each request
		return w.newRequestInput(r)
	}
	return w.newRequestInput(asked.Request)
}

// deliverQueuedInput passes one of the oldest queued inputs to the controller.
func (w *randomCluster) deliverQueuedInput() {
	if len(w.controllerInbox) == 0 {
		return
	}
	i := 0
	if n := len(w.delayedInputs); !w.faultsStopped && n > 0 && w.withProbability(25) {
		j := w.rng.IntN(n)
		w.controllerInbox = append(w.controllerInbox, w.delayedInputs[j])
		w.delayedInputs = slices.Delete(w.delayedInputs, j, j+1)
	}
	if !w.faultsStopped {
		i = w.rng.IntN(min(len(w.controllerInbox), 12))
	}
	in := w.controllerInbox[i]
	w.controllerInbox = slices.Delete(w.controllerInbox, i, i+1)
	w.stepController(in)
	w.processOutputs()
}

func (w *randomCluster) trackProposal(req replica.AlterISR) IncomingRequest {
	in := w.newRequestInput(req)
	w.sentProposals[w.lastRequestID] = req
	return in
}

// deliverStaleProposal picks a delayed ISR proposal, restarts or fences the member that it adds,
// and only then delivers it. Random steps alone would rarely produce this sequence.
func (w *randomCluster) deliverStaleProposal() {
	i := slices.IndexFunc(w.delayedInputs, func(in Input) bool {
		a, ok := asAlterISR(in)
		if !ok {
			return false
		}
		s, there := w.table.Partition(a.ID)
		return there && s.PartitionEpoch == a.PartitionEpoch && s.Leader == a.From && w.addedISRMember(a) != nil
	})
	if i < 0 {
		return
	}
	in, _ := asAlterISR(w.delayedInputs[i])
	member, leader := w.addedISRMember(in), w.brokers[in.From-1]
	mail := w.controllerInbox
	w.controllerInbox = []Input{LinkBroken{member.ID, w.brokerEpoch(member.ID)}}
	if w.withProbability(50) {
		w.stopBroker(member)
		w.bootBroker(member)
	} else {
		w.controllerInbox = append(w.controllerInbox, w.trackProposal(in))
	}
	for range 12 {
		if _, there := w.table.Partition(in.ID); !there {
			break // an operator has deleted the topic
		}
		w.deliverQueuedInput()
		w.stepQuorum()
		w.registerOrHeartbeat(member)
		if w.withProbability(30) {
			w.actAsLeader(leader)
			w.controllerInbox = slices.DeleteFunc(w.controllerInbox, func(in Input) bool { _, ok := asAlterISR(in); return ok })
		}
	}
	w.stepController(w.trackProposal(in))
	w.processOutputs()
	w.controllerInbox = append(mail, w.controllerInbox...)
}

// asAlterISR returns the ISR proposal in an input, if it contains one.
func asAlterISR(in Input) (replica.AlterISR, bool) {
	asked, _ := in.(IncomingRequest)
	a, ok := asked.Request.(replica.AlterISR)
	return a, ok
}

// addedISRMember returns a broker that the proposal adds to the ISR, or nil.
func (w *randomCluster) addedISRMember(a replica.AlterISR) *brokerProcess {
	s := w.partitionState(a.ID)
	for _, m := range a.ISR {
		if !slices.Contains(s.ISR, m.ID) {
			return w.brokers[m.ID-1]
		}
	}
	return nil
}

// processOutputs has the brokers receive the controller's responses to ISR proposals and respond to
// its log end requests.
func (w *randomCluster) processOutputs() {
	for token, req := range w.sentProposals {
		resp, ok := w.replies[token].(replica.AlterISRAnswer)
		if !ok {
			continue
		}
		delete(w.sentProposals, token)
		lost := !w.faultsStopped && token%5 == 0
		pending := w.outstandingISRProposals[req.ID]
		definite := resp.Code == partition.OK || resp.Code == partition.IneligibleReplica || resp.Code == partition.NotAttempted
		if !lost && definite && pending.Epoch == req.Epoch && pending.PartitionEpoch == req.PartitionEpoch {
			delete(w.outstandingISRProposals, req.ID)
		}
	}
	for _, ask := range w.logEndRequests {
		p := w.brokers[ask.Broker-1]
		if !p.up || p.epoch != ask.Epoch {
			continue
		}
		resp := LogEndsResponse{Broker: p.ID, Epoch: p.epoch}
		for _, id := range ask.IDs {
			held := w.replicaLogs(id)[p.ID-1]
			end := LogEnd{ID: id, LastEpoch: log.NoEpoch, End: log.Offset(len(held)), Damaged: !w.faultsStopped && (w.withProbability(20) || w.rebuildingReplicas[replicaID{id, p.ID}])}
			if len(held) > 0 {
				end.LastEpoch = held[len(held)-1]
			}
			if s, ok := w.table.Partition(id); ok {
				end.CurrentLeaderEpoch = s.Epoch
			}
			resp.Ends = append(resp.Ends, end)
		}
		w.send(LogEnds{resp})
	}
	w.logEndRequests = nil
}

func (w *randomCluster) replicaLogs(id partition.ID) [][]log.Epoch {
	if w.logs[id] == nil {
		w.logs[id] = make([][]log.Epoch, len(w.brokers))
	}
	return w.logs[id]
}
