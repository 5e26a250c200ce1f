package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

type isrMembers = []partition.Member

func alterISRRequest(pe partition.PartitionEpoch, isr ...partition.Member) *AlterISR {
	return &AlterISR{From: 1, BrokerEpoch: 9, ID: testPartitionID, Epoch: 5, PartitionEpoch: pe, ISR: isr}
}

func rejectedISRProposal(base partition.PartitionEpoch, code partition.Code) ProposalResult {
	return ProposalResult{PartitionEpoch: base, Code: code}
}

// Each case starts with a leader in epoch 5 with MinISR 2, partition epoch 12 and an allowed lag of
// 10 s. Its log is flushed and ended at 5 when the epoch began.
func TestLeaderProposesISRChanges(t *testing.T) {
	const s = time.Second
	all, two := brokerIDs{1, 2, 3}, brokerIDs{1, 2}
	join := alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7}, partition.Member{ID: 3, Epoch: 7})
	joining := []any{fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5)}
	inactive := metadataChange(leaderState(12, two, nil), Peer{ID: 2, Epoch: 7}, Peer{ID: 3, Epoch: 7})
	substitute := modifiedCopy(inactive, func(m *MetadataChanged) { m.Substitutes = brokerIDs{3} })
	tests := []struct {
		name string
		isr  brokerIDs
		in   []any
		want *AlterISR // the proposal after the last input
	}{{
		name: "a substitute joins if a member lags that MinISR needs",
		isr:  two,
		in:   []any{substitute, fetchAckedUpTo(2, 1, 5), appendAndFlush(10), 11 * s, fetchAckedUpTo(3, 1, 10)},
		want: join,
	}, {
		name: "a substitute does not join while the lag is within the limit",
		isr:  two,
		in:   []any{substitute, fetchAckedUpTo(2, 1, 5), appendAndFlush(10), 9 * s, fetchAckedUpTo(3, 1, 10)},
	}, {
		name: "a substitute that lags too does not join",
		isr:  two,
		in:   []any{substitute, fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5), appendAndFlush(10), 11 * s, fetchAckedUpTo(3, 2, 5)},
	}, {
		name: "another inactive follower does not replace a lagging member",
		isr:  two,
		in:   []any{inactive, fetchAckedUpTo(2, 1, 5), appendAndFlush(10), 11 * s, fetchAckedUpTo(3, 1, 10)},
	}, {
		name: "lag within the limit causes no proposal",
		isr:  all,
		in:   []any{appendAndFlush(10), 10 * s, Tick{}},
	}, {
		name: "lagging followers are proposed to leave",
		isr:  all,
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), 11 * s, fetchAckedUpTo(2, 2, 10), Tick{}},
		want: alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7}),
	}, {
		name: "a member that has not fetched in this epoch is named without its incarnation",
		isr:  all,
		in:   []any{fetchAckedUpTo(2, 1, 5), 6 * s, Appended{6}, Flushed{6}, 6 * s, Tick{}},
		want: alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7}),
	}, {
		name: "a follower that fetches but never catches up leaves",
		isr:  all,
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 6), 11 * s, fetchAckedUpTo(2, 2, 10), followerFetch(3, 2, 10, 9), Tick{}},
		want: alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7}),
	}, {
		name: "a follower that is always one flush behind stays",
		isr:  two,
		in:   []any{appendAndFlush(10), followerFetch(2, 1, 10, 5), 6 * s, appendAndFlush(20), followerFetch(2, 2, 20, 10), 6 * s, Tick{}},
	}, {
		name: "a follower that fetches several times per flush stays",
		isr:  two,
		in: []any{appendAndFlush(10), followerFetch(2, 1, 10, 5), 4 * s, appendAndFlush(20), followerFetch(2, 2, 20, 5), 4 * s,
			appendAndFlush(30), followerFetch(2, 3, 30, 10), 4 * s, Tick{}},
	}, {
		name: "a silent follower that has all records stays",
		isr:  two,
		in:   []any{fetchAckedUpTo(2, 1, 5), 60 * s, Tick{}},
	}, {
		name: "an idle follower's lag starts with the next append",
		isr:  two,
		in:   []any{fetchAckedUpTo(2, 1, 5), 60 * s, appendAndFlush(6), 9 * s, Tick{}},
	}, {
		name: "a follower that has just joined does not leave",
		isr:  brokerIDs{1},
		in:   []any{appendAndFlush(10), 11 * s, metadataChange(leaderState(13, two, nil)), Tick{}},
	}, {
		name: "an ISR below MinISR does not shrink",
		isr:  two,
		in:   []any{MetadataChanged{State: leaderState(12, two, nil), MinISR: 3, Peers: testPeers()}, 11 * s, Tick{}},
	}, {
		name: "a follower that has caught up joins",
		isr:  two,
		in:   joining,
		want: join,
	}, {
		name: "the start of the epoch must be reached, not an old high watermark alone (KAFKA-7128)",
		isr:  two,
		in:   []any{fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 4)},
	}, {
		name: "a follower at a new leader's outdated high watermark does not join (KAFKA-7128)",
		isr:  two,
		in:   []any{fetchAckedUpTo(3, 1, 4)}, // broker 2 has not fetched, so the high watermark has not advanced
	}, {
		name: "a follower whose ack has fallen below the start of the epoch does not join",
		isr:  two,
		in: []any{metadataChange(leaderState(12, two, nil), Peer{2, 7, true}, Peer{3, 7, false}),
			fetchAckedUpTo(3, 1, 5), fetchAckedUpTo(3, 2, 4), metadataChange(leaderState(12, two, nil))},
	}, {
		name: "unflushed records do not count for joining",
		isr:  two,
		in:   []any{fetchAckedUpTo(2, 1, 5), followerFetch(3, 1, 5, 4)},
	}, {
		name: "a follower below the high watermark does not join",
		isr:  two,
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 9)},
	}, {
		name: "an incarnation missing from the metadata does not join (KIP-903)",
		isr:  two,
		in:   []any{fetchAckedUpTo(2, 1, 5), withBrokerEpoch(fetchAckedUpTo(3, 1, 5), 8)},
	}, {
		name: "an incarnation joins once the metadata shows it",
		isr:  two,
		in: []any{fetchAckedUpTo(2, 1, 5), withBrokerEpoch(fetchAckedUpTo(3, 1, 5), 8),
			metadataChange(leaderState(12, two, nil), Peer{2, 7, true}, Peer{3, 8, true})},
		want: alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7}, partition.Member{ID: 3, Epoch: 8}),
	}, {
		name: "an earlier incarnation's progress does not count (KAFKA-15221)",
		isr:  two,
		in: []any{fetchAckedUpTo(2, 1, 5), metadataChange(leaderState(12, two, nil), Peer{2, 7, true}, Peer{3, 7, false}), fetchAckedUpTo(3, 1, 5),
			metadataChange(leaderState(12, two, nil), Peer{2, 7, true}, Peer{3, 8, true})},
	}, {
		name: "a fenced follower does not join",
		isr:  two,
		in:   []any{metadataChange(leaderState(12, two, nil), Peer{2, 7, true}, Peer{3, 7, false}), fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5)},
	}, {
		name: "a second proposal waits for the first",
		isr:  brokerIDs{1},
		in:   []any{fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5)},
	}, {
		name: "a second proposal follows the response to the first",
		isr:  brokerIDs{1},
		in:   []any{fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5), ProposalResult{12, partition.OK, leaderState(13, two, nil)}},
		want: modifiedCopy(*join, func(m *AlterISR) { m.PartitionEpoch = 13 }).ptr(),
	}, {
		name: "a success without a new partition epoch allows the next proposal",
		isr:  two,
		in:   append(joining[:2:2], ProposalResult{12, partition.OK, leaderState(12, two, nil)}),
		want: join,
	}, {
		name: "metadata without a new partition epoch allows no second proposal",
		isr:  two,
		in:   append(joining[:2:2], metadataChange(leaderState(12, two, nil))),
	}, {
		name: "a lost proposal is resent unchanged",
		isr:  two,
		in:   append(joining[:2:2], lostResponse, appendAndFlush(10), 11*s, Tick{}),
		want: join,
	}, {
		name: "the timeout of an earlier proposal does not resend the pending one",
		isr:  two,
		in:   append(joining[:2:2], alterISRRequest(11).Input(AlterISRAnswer{}, false), Tick{}),
	}, {
		name: "NotController for an earlier proposal does not resend the pending one",
		isr:  two,
		in:   append(joining[:2:2], alterISRRequest(11).Input(AlterISRAnswer{Code: partition.NotController}, true), Tick{}),
	}, {
		name: "a lost proposal is resent only once per loss",
		isr:  two,
		in:   append(joining[:2:2], lostResponse, Tick{}, Tick{}),
	}, {
		name: "nothing is sent while a proposal is in flight",
		isr:  two,
		in:   append(joining[:2:2], 60*s, Tick{}),
	}, {
		name: "NotController is retried",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.NotController), Tick{}),
		want: join,
	}, {
		name: "a refusal that may hide an earlier success waits for the metadata",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.StalePartitionEpoch), Tick{}),
	}, {
		name: "an ambiguous refusal causes no new proposal",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.StalePartitionEpoch)),
	}, {
		name: "a rejected proposal is not repeated on the next fetch",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.IneligibleReplica), fetchAckedUpTo(3, 2, 5)),
	}, {
		name: "a rejected proposal is repeated on the next tick",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.IneligibleReplica), Tick{}),
		want: join,
	}, {
		name: "a rejected proposal is repeated on newer metadata",
		isr:  two,
		in:   append(joining[:2:2], rejectedISRProposal(12, partition.IneligibleReplica), metadataChange(leaderState(13, two, nil))),
		want: modifiedCopy(*join, func(m *AlterISR) { m.PartitionEpoch = 13 }).ptr(),
	}, {
		name: "a refusal of an earlier proposal does not affect the pending one",
		isr:  brokerIDs{1},
		in: []any{fetchAckedUpTo(2, 1, 5), metadataChange(leaderState(13, two, nil)), fetchAckedUpTo(3, 1, 5),
			rejectedISRProposal(12, partition.IneligibleReplica), fetchAckedUpTo(3, 2, 5)},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(func(c *LeaderConfig) { c.State.ISR, c.End, c.Flushed = tt.isr, 5, 5 })
			require.Equal(t, tt.want, runLeader(t, l, tt.in...).Propose)
		})
	}
}

func (m AlterISR) ptr() *AlterISR { return &m }

// A follower that stops fetching is removed from the ISR after the short Unfetched limit. One that
// keeps fetching is alive, so its disk gets the longer Lag limit.
func TestFollowerThatStopsFetchingLeavesISRSoonerThanSlowFollower(t *testing.T) {
	const s = time.Second
	without3 := alterISRRequest(12, partition.Member{ID: 1, Epoch: 9}, partition.Member{ID: 2, Epoch: 7})
	tests := []struct {
		name string
		in   []any
		want *AlterISR // the proposal after the last input
	}{{
		name: "silent for longer than allowed",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 9), 4 * s, Tick{}},
		want: without3,
	}, {
		name: "responses are lost, so it keeps fetching the same offset",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 9), 2 * s, fetchAckedUpTo(3, 2, 9), 2 * s, fetchAckedUpTo(3, 3, 9), Tick{}},
		want: without3,
	}, {
		name: "silent for a shorter time",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 9), 3 * s, Tick{}},
	}, {
		name: "has fetched everything, disk is slow",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), followerFetch(3, 1, 10, 9), 9 * s, Tick{}},
	}, {
		name: "has fetched everything, disk is stalled",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), followerFetch(3, 1, 10, 9), 11 * s, Tick{}},
		want: without3,
	}, {
		name: "had fetched everything until the last append",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), followerFetch(3, 1, 10, 9), 8 * s, appendAndFlush(11), fetchAckedUpTo(2, 2, 11), s, Tick{}},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(func(c *LeaderConfig) { c.Unfetched = 3 * s })
			require.Equal(t, tt.want, runLeader(t, l, tt.in...).Propose)
		})
	}
}

// A follower that is needed for MinISR stays in the ISR however slow it is, because nothing can be
// committed without it.
func TestLagNeverShrinksISRBelowMinISR(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		name   string
		minISR int
		want   []partition.BrokerID // the proposed ISR, or nil for no proposal
	}{
		{"both can go", 1, brokerIDs{1}},
		{"the follower that caught up last stays", 2, brokerIDs{1, 3}},
		{"both are needed", 3, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(func(c *LeaderConfig) { c.MinISR = tt.minISR })
			out := runLeader(t, l, fetchAckedUpTo(2, 1, 0), s, fetchAckedUpTo(3, 1, 0), appendAndFlush(10), fetchAckedUpTo(2, 2, 4), fetchAckedUpTo(3, 2, 5), s, fetchAckedUpTo(3, 3, 10), appendAndFlush(20), 11*s, Tick{})
			if tt.want == nil {
				require.Nil(t, out.Propose)
				return
			}
			var got []partition.BrokerID
			for _, m := range out.Propose.ISR {
				got = append(got, m.ID)
			}
			require.Equal(t, tt.want, got)
		})
	}
}

// The cases check the committed and the maximal ISR after each controller response, while broker 3
// is proposed to join brokers 1 and 2.
func TestMaximalISRIncludesProposedMembersUntilProposalIsResolved(t *testing.T) {
	all, two := brokerIDs{1, 2, 3}, brokerIDs{1, 2}
	tests := []struct {
		name string
		in   []any
		isr  brokerIDs
		max  brokerIDs
	}{
		{"a proposal counts at once", nil, two, all},
		{"success commits", []any{ProposalResult{12, partition.OK, leaderState(13, all, nil)}}, all, all},
		{"success with an older state is ignored",
			[]any{metadataChange(leaderState(15, two, nil)), ProposalResult{12, partition.OK, leaderState(13, all, nil)}}, two, all},
		{"success of another epoch is ignored", []any{ProposalResult{12, partition.OK, partition.State{Leader: 2, Epoch: 6, PartitionEpoch: 13}}}, two, all},
		{"an ineligible member was not added", []any{rejectedISRProposal(12, partition.IneligibleReplica)}, two, two},
		{"NotAttempted ends the proposal", []any{rejectedISRProposal(12, partition.NotAttempted)}, two, two},
		{"FencedEpoch leaves it pending", []any{rejectedISRProposal(12, partition.FencedEpoch)}, two, all},
		{"StalePartitionEpoch leaves it pending", []any{rejectedISRProposal(12, partition.StalePartitionEpoch)}, two, all},
		{"NewLeaderElected leaves it pending", []any{rejectedISRProposal(12, partition.NewLeaderElected)}, two, all},
		{"UnknownTopic leaves it pending", []any{rejectedISRProposal(12, partition.UnknownTopic)}, two, all},
		{"a lost response leaves it pending", []any{lostResponse}, two, all},
		{"metadata of the same partition epoch leaves it pending", []any{metadataChange(leaderState(12, two, nil))}, two, all},
		{"a refusal after a lost attempt leaves it pending",
			[]any{lostResponse, Tick{}, rejectedISRProposal(12, partition.IneligibleReplica)}, two, all},
		{"a refusal ends it once the lost attempt has expired",
			[]any{lostResponse, Tick{}, 10 * time.Second, rejectedISRProposal(12, partition.IneligibleReplica)}, two, two},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(func(c *LeaderConfig) { c.State.ISR = two })
			runLeader(t, l, append([]any{fetchAckedUpTo(2, 1, 0), fetchAckedUpTo(3, 1, 0)}, tt.in...)...)
			require.Equal(t, tt.isr, l.ISR())
			require.Equal(t, tt.max, l.MaximalISR())
		})
	}
}

// lostResponse reports that the proposal based on partition epoch 12 got no response.
var lostResponse = alterISRRequest(12).Input(AlterISRAnswer{}, false)

func TestLeaderNeedsTimerOnlyForLaggingFollowerOrLostISRProposal(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2} })
	runLeader(t, l, fetchAckedUpTo(2, 1, 0))
	require.False(t, l.NeedsTick(), "idle")
	runLeader(t, l, appendAndFlush(10))
	require.True(t, l.NeedsTick(), "a follower is behind")
	runLeader(t, l, fetchAckedUpTo(2, 2, 10))
	require.False(t, l.NeedsTick(), "a follower outside the ISR that never caught up needs no tick")
	runLeader(t, l, fetchAckedUpTo(3, 1, 10))
	require.False(t, l.NeedsTick(), "a proposal in flight needs no tick")
	runLeader(t, l, lostResponse)
	require.True(t, l.NeedsTick(), "a lost proposal must be resent")
	runLeader(t, l, Tick{}, ProposalResult{12, partition.OK, leaderState(13, brokerIDs{1, 2, 3}, nil)})
	require.False(t, l.NeedsTick())
}

func TestLeaderTracksReplicaReassignment(t *testing.T) {
	l := newTestLeader(nil)
	runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10))
	s := leaderState(13, brokerIDs{1, 3}, nil)
	s.Replicas = brokerIDs{1, 3, 4}
	runLeader(t, l, metadataChange(s, Peer{3, 7, true}, Peer{4, 7, true}), appendAndFlush(12), fetchAckedUpTo(3, 2, 12))
	require.Equal(t, l.HighWatermark(), l.Followers()[0].Ack, "3 is remembered, 2 is forgotten, 4 does not count yet")
	out := runLeader(t, l, fetchAckedUpTo(4, 1, 12))
	require.Equal(t, isrMembers{{ID: 1, Epoch: 9}, {ID: 3, Epoch: 7}, {ID: 4, Epoch: 7}}, out.Propose.ISR)
}

// After an unclean election the leader's first proposal reports that it has recovered, even if the
// ISR does not change (A.9). The leader needs ticks until that proposal is sent.
func TestLeaderReportsRecoveryAfterUncleanElection(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) {
		c.State = leaderState(12, brokerIDs{1}, nil)
		c.State.Recovering, c.MinISR = true, 1
	})
	require.True(t, l.NeedsTick())
	report := alterISRRequest(12, partition.Member{ID: 1, Epoch: 9})
	report.Recovered = true
	require.Equal(t, report, runLeader(t, l, Tick{}).Propose)
	require.False(t, l.NeedsTick(), "the proposal is in flight")
	require.Equal(t, report, runLeader(t, l, lostResponse, Tick{}).Propose, "a lost proposal is resent")
	require.Nil(t, runLeader(t, l, ProposalResult{PartitionEpoch: 12, State: leaderState(13, brokerIDs{1}, nil)}, Tick{}).Propose)
	require.False(t, l.NeedsTick())
}
