package control

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A blackout is a partition on the brokers 1 to 3, whose leader is broker 3.
type blackout struct {
	*cluster
	id   partition.ID
	logs map[partition.BrokerID]LogEnd // other brokers do not respond
}

func newBlackout(t *testing.T, cfg partition.TopicConfig) *blackout {
	k := &blackout{cluster: newClusterWithBrokers(t, 3)}
	k.controller.cfg.SurvivorDelay, k.controller.cfg.Session = time.Minute, 24*time.Hour
	cfg.Name = "rides"
	k.id = k.createTopic(cfg)
	k.sendRequest(partition.TransferRequest{ID: k.id, To: 3})
	k.logs = map[partition.BrokerID]LogEnd{1: {LastEpoch: 1, End: 8}, 2: {LastEpoch: 1, End: 9}}
	return k
}

func (k *blackout) restartTorn(brokers ...partition.BrokerID) {
	for _, b := range brokers {
		k.restartBroker(RegisterRequest{Broker: testBroker(b, 2000+int(k.metadataOffset)), Suspect: []partition.ID{k.id}})
	}
}

// failOver starts a new term from a snapshot of the metadata.
func (k *blackout) failOver() {
	table, err := partition.DecodeSnapshot(k.table.Snapshot())
	require.NoError(k.t, err)
	*k.table = *table
	clear(k.previousStates)
	k.stepController(Lead{Term: k.controller.Term() + 1})
}

// leaderAfter lets time pass, responds to the log end requests, and returns the leader.
func (k *blackout) leaderAfter(d time.Duration) partition.BrokerID {
	k.now = k.now.Add(d)
	k.stepController(Tick{})
	for _, req := range k.logEndRequests {
		if end, ok := k.logs[req.Broker]; ok {
			end.ID, end.CurrentLeaderEpoch = k.id, k.partitionState(k.id).Epoch
			k.stepController(LogEnds{LogEndsResponse{Broker: req.Broker, Epoch: req.Epoch, Ends: []LogEnd{end}}})
		}
	}
	return k.partitionState(k.id).Leader
}

func TestSurvivorElectionComparesTwoIntactLogsAfterTheDelay(t *testing.T) {
	for name, tt := range map[string]struct {
		first LogEnd // the second log ends at 9, in epoch 1
		want  partition.BrokerID
	}{
		"shorter":                 {LogEnd{LastEpoch: 1, End: 8}, 2},
		"longer":                  {LogEnd{LastEpoch: 1, End: 10, Committed: 9}, 1},
		"damaged":                 {LogEnd{LastEpoch: 1, End: 9, Damaged: true}, 0},
		"unusable":                {LogEnd{Unusable: true}, 0},
		"lacks committed records": {LogEnd{LastEpoch: 1, End: 8, Committed: 9}, 0},
		"proves the other short":  {LogEnd{LastEpoch: 1, End: 10, Committed: 10}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			k := newBlackout(t, partition.TopicConfig{})
			k.logs[1] = tt.first
			k.restartTorn(1, 2)
			k.killBrokers(3)
			require.Zero(t, k.leaderAfter(time.Minute-1))
			require.Equal(t, tt.want, k.leaderAfter(1))
			if s := k.partitionState(k.id); tt.want != 0 {
				require.Equal(t, s.Epoch, s.LossyEpoch)
				require.Contains(t, k.events, Event{Kind: SurvivorElection, Broker: tt.want, Partition: k.id})
			}
		})
	}
}

// Broker 1 fails first and is readmitted, so it may have missed commits that broker 2 has.
func TestReadmittedReplicaWinsOnlyIfItContinuesTheOtherLog(t *testing.T) {
	member, expired := LogEnd{LastEpoch: 1, End: 9}, LogEnd{LastEpoch: log.NoEpoch, End: 9}
	for name, tt := range map[string]struct {
		readmitted, member LogEnd
		want               partition.BrokerID // 0: wait for broker 3, and then elect broker 2
	}{
		"same epoch, longer":           {LogEnd{LastEpoch: 1, End: 10}, member, 1},
		"earlier epoch, longer":        {LogEnd{LastEpoch: 0, End: 10}, member, 2},
		"later epoch, shorter":         {LogEnd{LastEpoch: 2, End: 8}, member, 2},
		"later epoch, as long":         {LogEnd{LastEpoch: 2, End: 9, Committed: 8}, member, 2},
		"later epoch, longer":          {LogEnd{LastEpoch: 2, End: 10, Committed: 8}, member, 0},
		"only the member saw a commit": {LogEnd{LastEpoch: 2, End: 10}, LogEnd{LastEpoch: 1, End: 9, Committed: 9}, 0},
		"later epoch after the commit": {LogEnd{LastEpoch: 2, End: 10, Committed: 9}, member, 1},
		"its records have expired":     {LogEnd{LastEpoch: log.NoEpoch, End: 10}, member, 1},
		"the member's have expired":    {LogEnd{LastEpoch: 2, End: 10, Committed: 8}, expired, 0},
		"the member has no records":    {LogEnd{LastEpoch: 2, End: 1}, LogEnd{LastEpoch: log.NoEpoch}, 1},
	} {
		start := func(t *testing.T) *blackout {
			k := newBlackout(t, partition.TopicConfig{})
			k.logs[1], k.logs[2] = tt.readmitted, tt.member
			k.restartTorn(1, 2)
			k.killBrokers(3)
			k.failOver()
			require.EqualValues(t, 1, k.table.Readmitted(k.id))
			return k
		}
		t.Run(name+"/third stays off", func(t *testing.T) {
			require.Equal(t, tt.want, start(t).leaderAfter(time.Hour))
		})
		t.Run(name+"/third returns torn", func(t *testing.T) {
			k := start(t)
			k.logs[3] = tt.member
			k.restartTorn(3)
			require.Equal(t, cmp.Or(tt.want, 2), k.leaderAfter(0))
		})
		if tt.readmitted.LastEpoch != log.NoEpoch { // an unclean election distrusts empty logs
			t.Run(name+"/unclean election", func(t *testing.T) {
				k := start(t)
				k.sendRequest(partition.ElectRequest{ID: k.id})
				require.Equal(t, cmp.Or(tt.want, 2), k.leaderAfter(0))
			})
		}
	}
}

func TestUncleanElectionPrefersIntactMemberToDeposedLeader(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg    partition.TopicConfig
		member LogEnd
		want   partition.BrokerID
	}{
		"intact":                  {member: LogEnd{LastEpoch: 1, End: 9}, want: 2},
		"damaged":                 {member: LogEnd{LastEpoch: 1, End: 9, Damaged: true}, want: 1},
		"lacks committed records": {member: LogEnd{LastEpoch: 1, End: 7}, want: 1},
		"not Synced":              {partition.TopicConfig{Durability: partition.Replicated}, LogEnd{LastEpoch: 1, End: 9}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			k := newBlackout(t, tt.cfg)
			k.logs[1], k.logs[2] = LogEnd{LastEpoch: 2, End: 10, Committed: 8}, tt.member
			k.mustAlterISR(k.newAlterISRRequest(k.id, 2, 3))
			k.restartTorn(2)
			k.killBrokers(3)
			k.sendRequest(partition.ElectRequest{ID: k.id})
			require.Equal(t, tt.want, k.leaderAfter(0))
		})
	}
}

func TestTwoMembersElectALeaderDespiteAnAmbiguousReadmittedReplica(t *testing.T) {
	k := newBlackout(t, partition.TopicConfig{})
	k.startBroker(4)
	k.id = k.createTopic(partition.TopicConfig{Name: "stops", Replicas: 4, MinISR: 3})
	k.logs = map[partition.BrokerID]LogEnd{1: {LastEpoch: 2, End: 10}, 2: {LastEpoch: 1, End: 9}, 3: {LastEpoch: 1, End: 8}}
	k.killBrokers(1, 2, 3, 4)
	k.restartTorn(1, 2)
	require.Zero(t, k.leaderAfter(time.Hour))
	k.restartTorn(3)
	require.EqualValues(t, 2, k.leaderAfter(time.Hour))
}

func TestMostCompleteCandidateBreaksTiesByReplicaOrder(t *testing.T) {
	s := &partition.State{Replicas: brokerIDs(2, 3, 1)}
	require.EqualValues(t, 2, newUncleanRecovery(s, brokerIDs(1, 2, 3)).mostCompleteCandidate(s).broker)
}

func TestLogComparisonIgnoresTheEpochOfAnAbandonedRecord(t *testing.T) {
	deposed := LogEnd{LastEpoch: 2, End: 9, Committed: 8, CommittedInEpoch: 1}
	for name, tt := range map[string]struct {
		other LogEnd
		want  int
	}{
		"saw that offset committed":       {LogEnd{LastEpoch: 1, End: 9, Committed: 9, CommittedInEpoch: 3}, 1},
		"saw fewer records committed":     {LogEnd{LastEpoch: 1, End: 9, Committed: 8, CommittedInEpoch: 3}, -1},
		"has lost the committed record":   {LogEnd{LastEpoch: 1, End: 8, Committed: 9, CommittedInEpoch: 3}, -1},
		"saw it before a lossy election":  {LogEnd{LastEpoch: 1, End: 9, Committed: 9, CommittedInEpoch: 1}, -1},
		"has the same record, and saw it": {LogEnd{LastEpoch: 2, End: 9, Committed: 9, CommittedInEpoch: 3}, 0},
	} {
		require.Equal(t, tt.want, compareLogCompleteness(tt.other, deposed), name)
		require.Equal(t, -tt.want, compareLogCompleteness(deposed, tt.other), name)
	}
}

func TestSurvivorElectionCountsOnlyReplicasThatWereInSync(t *testing.T) {
	bothTorn := func(k *blackout) { k.restartTorn(1, 2) }
	for name, tt := range map[string]struct {
		cfg  partition.TopicConfig
		run  func(k *blackout) // broker 3 is fenced afterwards
		want partition.BrokerID
	}{
		"first has no torn tail":        {want: 2, run: func(k *blackout) { k.startBroker(1); k.restartTorn(2) }},
		"fenced one by one":             {want: 2, run: func(k *blackout) { k.killBrokers(1, 2, 3); bothTorn(k) }},
		"controller changes":            {want: 2, run: func(k *blackout) { bothTorn(k); k.stepController(Lead{Term: 2}) }},
		"controller changes in between": {want: 2, run: func(k *blackout) { k.restartTorn(1); k.failOver(); k.restartTorn(2) }},
		"second power failure":          {want: 2, run: func(k *blackout) { k.killBrokers(1, 2, 3); k.failOver(); bothTorn(k) }},
		"second led below MinISR":       {want: 2, run: func(k *blackout) { k.killBrokers(1, 3); k.sendCaughtUpHeartbeat(2); bothTorn(k) }},
		"outlived, new controller":      {run: func(k *blackout) { k.killBrokers(1); k.sendCaughtUpHeartbeat(3); k.failOver(); bothTorn(k) }},
		"first rejoined, then lagged": {run: func(k *blackout) {
			k.startBroker(1)
			k.mustAlterISR(k.newAlterISRRequest(k.id, 1, 2, 3))
			k.mustAlterISR(k.newAlterISRRequest(k.id, 2, 3))
			bothTorn(k)
		}},
		"third fails again":      {want: 2, run: func(k *blackout) { k.restartTorn(1, 2, 3) }},
		"leader outlived first":  {run: func(k *blackout) { k.killBrokers(1); k.sendCaughtUpHeartbeat(3); bothTorn(k) }},
		"first had lagged":       {run: func(k *blackout) { k.mustAlterISR(k.newAlterISRRequest(k.id, 2, 3)); bothTorn(k) }},
		"first does not respond": {run: func(k *blackout) { delete(k.logs, 1); bothTorn(k) }},
		"first fails again":      {run: func(k *blackout) { bothTorn(k); k.killBrokers(3, 1) }},
		"disabled":               {run: func(k *blackout) { k.controller.cfg.SurvivorDelay = 0; bothTorn(k) }},
		"not Synced":             {cfg: partition.TopicConfig{Durability: partition.Replicated}, run: bothTorn},
		"disabled, MinISR 3":     {cfg: partition.TopicConfig{MinISR: 3}, run: func(k *blackout) { k.controller.cfg.SurvivorDelay = 0; bothTorn(k) }},
		"third commits alone":    {cfg: partition.TopicConfig{MinISR: 1}, run: bothTorn},
	} {
		t.Run(name, func(t *testing.T) {
			k := newBlackout(t, tt.cfg)
			tt.run(k)
			k.killBrokers(3)
			require.Equal(t, tt.want, k.leaderAfter(time.Hour))
		})
	}
}

func TestSurvivorElectionYieldsToACompleteReplica(t *testing.T) {
	k := newBlackout(t, partition.TopicConfig{})
	k.restartTorn(1, 2)
	k.killBrokers(3)
	k.startBroker(3)
	k.logs[3] = LogEnd{LastEpoch: 1, End: 7}
	require.EqualValues(t, 3, k.leaderAfter(time.Hour))
}

// Broker 1 has lagged, broker 2 starts from an old copy, and only broker 3 knows that.
func TestSurvivorElectionDoesNotFollowAnIncompleteELR(t *testing.T) {
	k := newBlackout(t, partition.TopicConfig{})
	k.mustAlterISR(k.newAlterISRRequest(k.id, 2, 3))
	k.killBrokers(2, 3)
	k.restartTorn(3)
	k.startBroker(2)
	k.logs[3] = LogEnd{LastEpoch: 1, End: 20, Committed: 20}
	require.Zero(t, k.leaderAfter(0))
	require.Equal(t, brokerIDs(1, 2, 3), k.partitionState(k.id).LastKnownELR)
	k.killBrokers(3)
	k.stepController(Lead{Term: 2})
	require.Zero(t, k.leaderAfter(time.Hour))
}

// Brokers 1 and 2 may both lack records that the others committed without them.
func TestNewControllerReadmitsNoSecondReplica(t *testing.T) {
	k := newBlackout(t, partition.TopicConfig{})
	k.startBroker(4)
	k.id = k.createTopic(partition.TopicConfig{Name: "stops", Replicas: 4, MinISR: 2})
	k.killBrokers(1, 2, 3, 4)
	k.restartTorn(3, 1)
	k.killBrokers(3)
	k.failOver()
	k.restartTorn(2)
	require.Equal(t, brokerIDs(1, 3), k.partitionState(k.id).LastKnownELR)
	require.Zero(t, k.leaderAfter(time.Hour))
}
