package broker

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A client may free the ID of a job that a group has discarded only if no other group reads the job's topic. The
// broker decides that with its own permissions, and reveals no more than the client needs for it.

// otherReadersTimeout limits how long a request waits for its turn, and then for the controller and the
// other coordinators.
const otherReadersTimeout = 10 * time.Second

// A readerSearch serves a broker's requests one at a time, because each describes all groups of the cluster.
type readerSearch struct {
	groups *Coordinators
	turn   chan struct{} // full during a search
}

func newReaderSearch(groups *Coordinators) *readerSearch {
	return &readerSearch{groups: groups, turn: make(chan struct{}, 1)}
}

// handle returns only a code for a failure, because the text may name a hidden group.
func (s *readerSearch) handle(ctx context.Context, req protocol.OtherReadersRequest) protocol.OtherReadersResponse {
	if !s.groups.isCoordinatorFor(req.Group) { // a broker that only votes lacks the application's Config.Authorize
		return protocol.OtherReadersResponse{Code: partition.NotCoordinator}
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-time.After(otherReadersTimeout):
		return protocol.OtherReadersResponse{Code: partition.NotAvailable}
	case <-ctx.Done():
		return protocol.OtherReadersResponse{Code: partition.NotAvailable}
	}
	ctx, cancel := context.WithTimeout(ctx, otherReadersTimeout)
	defer cancel()
	readers, err := s.groups.peers.Groups().ListOtherReaders(ctx, req)
	switch {
	case errors.Is(err, partition.ReplicaDamaged):
		return protocol.OtherReadersResponse{Code: partition.ReplicaDamaged}
	case err != nil:
		return protocol.OtherReadersResponse{Code: partition.NotAvailable}
	}
	return protocol.OtherReadersResponse{Readers: readers}
}

// authorizeOtherReaders requires that the client knows the group already, or else it could test whether a guessed
// name is that of a topic's reader. A client that drops dead letters knows it from their topic, and needs no
// permission on the group.
//
// A search also needs one permitted topic. [filterOtherReaders] removes the results for the others.
func authorizeOtherReaders(_ context.Context, a *authorizer, req protocol.OtherReadersRequest) authorizationDecision[protocol.OtherReadersResponse] {
	var rejection protocol.OtherReadersResponse
	if !mayDropDeadLetters(*a, req.Group) {
		rejection.Code, _ = a.checkPermission(opDescribe, "", req.Group)
	}
	if rejection.Code != partition.OK {
		return authorizationDecision[protocol.OtherReadersResponse]{rejection: rejection}
	}
	for _, topic := range req.Topics {
		code := checkFreeJobIDs(*a, topic)
		if code == partition.OK {
			return authorizationDecision[protocol.OtherReadersResponse]{allowed: true}
		}
		rejection.Readers = append(rejection.Readers, protocol.OtherReader{Code: code})
	}
	return authorizationDecision[protocol.OtherReadersResponse]{rejection: rejection}
}

// checkFreeJobIDs takes a copy of the authorizer, because the client would apply its denial to the whole request.
func checkFreeJobIDs(a authorizer, topic string) partition.Code {
	code, _ := a.checkPermission(opWrite, topics.JobCommandTopic(topic), "")
	return code
}

// mayDropDeadLetters takes a copy of the authorizer, because its denial would reveal that the topic exists.
func mayDropDeadLetters(a authorizer, group string) bool {
	name := topics.DeadLetterTopic(group)
	if _, exists := a.metadata.Topic(name); !exists {
		return false
	}
	code, _ := a.checkPermission(opWrite, name, "")
	return code == partition.OK
}

// filterOtherReaders keeps the results for the topics whose job IDs the client may free. It keeps a reader's
// name only if the client could also get that subscription from the group's description.
func filterOtherReaders(a *authorizer, req protocol.OtherReadersRequest, resp protocol.OtherReadersResponse, _ [][]byte) (protocol.OtherReadersResponse, [][]byte) {
	for i := range resp.Readers {
		reader, topic := &resp.Readers[i], req.Topics[i]
		if code := checkFreeJobIDs(*a, topic); code != partition.OK {
			*reader = protocol.OtherReader{Code: code}
		}
		if !reader.Found {
			continue
		}
		if code, _ := a.checkPermission(opDescribe, "", reader.Group); code != partition.OK || a.hidesTopic(topic) {
			reader.Group = ""
		}
	}
	return resp, nil
}
