package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/stretchr/testify/require"
)

// A scriptedVoterQuorum moves to its next status with each change of the voters.
type scriptedVoterQuorum struct {
	Quorum
	statuses []quorum.Status // the first one is current
	refusal  error           // of a change in the last status
	calls    []string
}

func (q *scriptedVoterQuorum) Status() quorum.Status { return q.statuses[0] }

func (q *scriptedVoterQuorum) Watch() (quorum.Status, <-chan struct{}) { return q.Status(), nil }

func (q *scriptedVoterQuorum) StepAside(context.Context) { q.calls = append(q.calls, "step aside") }

func (q *scriptedVoterQuorum) ChangeVoters(_ context.Context, c quorum.Change) (log.Offset, error) {
	call := fmt.Sprint("add ", c.Add.ID)
	if c.Remove != partition.NoBroker {
		call = fmt.Sprint("remove ", c.Remove)
	}
	q.calls = append(q.calls, call)
	if len(q.statuses) == 1 {
		return 0, q.refusal
	}
	q.statuses = q.statuses[1:]
	return 0, nil
}

func TestHandleVoterSucceedsOnlyWhenTheChangeIsComplete(t *testing.T) {
	// Broker 1 handles the request, and its metadata has the registration of broker 2.
	image := partition.Image{Offset: 10, Brokers: []partition.Broker{{ID: 2, Addr: "b", Directory: partition.UUID{2}}}}
	voters := func(ids ...partition.BrokerID) quorum.Status {
		status := quorum.Status{Leader: 1}
		for _, id := range ids {
			status.Voters = append(status.Voters, quorum.Voter{ID: id})
		}
		return status
	}
	withLearner := func(status quorum.Status) quorum.Status {
		status.Learners = []quorum.Voter{{ID: 2}}
		return status
	}
	unadmitted := func(id partition.BrokerID, directory byte) quorum.Status {
		status := voters(1)
		status.Strangers = []quorum.Member{{ID: id, Directory: partition.UUID{directory}}}
		return status
	}
	deposed := quorum.Status{Leader: 3}
	type request = partition.VoterRequest
	type script = []quorum.Status
	for _, tt := range []struct {
		name      string
		request   request
		statuses  script
		refusal   error
		want      partition.Code
		wantCalls string
	}{
		{"two changes at once", request{Add: 2, Remove: 3}, script{voters(1)}, nil, partition.InvalidVoters, ""},
		{"not the leader", request{Add: 2}, script{deposed}, nil, partition.NotController, ""},

		{"promoted", request{Add: 2}, script{unadmitted(2, 2), voters(1, 2)}, nil, partition.OK, "add 2"},
		{"already a voter", request{Add: 2}, script{voters(1, 2, 3)}, quorum.ErrNoChange, partition.OK, "add 2"},
		{"still a learner", request{Add: 2}, script{voters(1, 2), withLearner(voters(1, 2))}, nil, partition.NotAttempted, "add 2"},
		{"the lost directory still votes", request{Add: 2}, script{voters(1, 2), voters(1, 2, 2)}, nil, partition.NotAttempted, "add 2"},
		{"removed before the promotion", request{Add: 2}, script{voters(1), voters(1)}, nil, partition.InvalidVoters, "add 2"},
		{"deposed before the promotion", request{Add: 2}, script{voters(1), deposed}, nil, partition.NotController, "add 2"},
		{"another change is pending", request{Add: 2}, script{voters(1)}, quorum.ErrBusy, partition.NotAttempted, "add 2"},
		{"a new directory has not registered", request{Add: 2}, script{unadmitted(2, 9)}, nil, partition.NotAttempted, ""},
		{"another broker has not registered", request{Add: 2}, script{unadmitted(3, 9), voters(1, 2)}, nil, partition.OK, "add 2"},
		{"unknown broker", request{Add: 3, Seen: 10}, script{voters(1)}, nil, partition.InvalidVoters, ""},
		{"the caller has newer metadata", request{Add: 3, Seen: 11}, script{voters(1)}, nil, partition.NotController, ""},

		{"removed", request{Remove: 2}, script{voters(1, 2), voters(1)}, quorum.ErrBusy, partition.OK, "remove 2"},
		{"already removed", request{Remove: 2}, script{voters(1)}, quorum.ErrNoChange, partition.OK, "remove 2"},
		{"removed with its learner", request{Remove: 2}, script{withLearner(voters(1, 2)), withLearner(voters(1)), voters(1)},
			quorum.ErrBusy, partition.OK, "remove 2, remove 2"},
		{"the leader does not remove itself", request{Remove: 1}, script{voters(1, 2)}, quorum.ErrBusy, partition.NotController, "step aside"},
		{"the last voter stays", request{Remove: 1}, script{voters(1)}, quorum.ErrBadChange, partition.InvalidVoters, "remove 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				table, err := partition.Restore(image)
				require.NoError(t, err)
				q := &scriptedVoterQuorum{statuses: tt.statuses, refusal: tt.refusal}
				d := controllerRunner{sharedNodeState: &sharedNodeState{
					metadataCache: &metadataCache{table: table}, self: 1, quorum: q, ctx: t.Context(),
				}}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.Equal(t, tt.want, d.HandleVoter(ctx, tt.request).Code)
				require.Equal(t, tt.wantCalls, strings.Join(q.calls, ", "))
			})
		})
	}
}
