package txn

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// maxParticipants limits the size of a transaction's state.
const maxParticipants = 1 << 16

// ErrorResponse returns a response with a code to the message of a [Request].
func ErrorResponse(message any, code partition.Code) any {
	switch message.(type) {
	case InitRequest:
		return InitResponse{Code: code}
	case JoinRequest:
		return JoinResponse{Code: code}
	case EndRequest:
		return EndResponse{Code: code}
	case ResolveRequest:
		return ResolveResponse{Code: code}
	}
	return Response{Code: code}
}

// handleRequest replies to a request, or makes it wait for the markers.
func (c *Coordinator) handleRequest(w waiter) {
	var response any // nil if the request must wait
	awaitMarkers, needsBarrier := false, true
	switch r := w.Message.(type) {
	case InitRequest:
		response = c.handleInit(&r)
	case JoinRequest:
		response = c.handleJoin(&r)
		needsBarrier = r.Add || response != JoinResponse{Serial: c.serial}
	case EndRequest:
		response, awaitMarkers = c.handleEnd(&r), r.AwaitMarkers
	case AbortRequest:
		response, awaitMarkers = c.handleAbort(&r), true
	case ResolveRequest:
		resp := c.handleResolve(&r)
		response, needsBarrier = resp, resp == ResolveResponse{}
	default:
		panic(fmt.Sprintf("txn: request of unknown type %T", r))
	}
	c.out.Barrier = c.out.Barrier || needsBarrier && response != nil
	switch mustWait := response == nil || awaitMarkers && c.phase == Decided; {
	case mustWait && c.now.Before(w.deadline):
		w.response = response
		c.waiting = append(c.waiting, w)
	case response == nil:
		c.reply(w.Token, ErrorResponse(w.Message, partition.TransactionCompleting))
	default:
		c.reply(w.Token, response)
	}
}

// handleInit implements rule T2.
func (c *Coordinator) handleInit(r *InitRequest) any {
	recovers, outrun := r.Previous != Identity{} && !c.Gone(), r.Owner == c.owner && c.isFromTheFuture(r.Previous)
	repeated := recovers && r.Previous == c.previous || r.Owner == c.owner && r.Previous != c.producer && !outrun
	switch {
	case r.Owner == partition.UUID{}:
		return InitResponse{Code: partition.Malformed}
	case r.TimeoutMs <= 0:
		return InitResponse{Code: partition.InvalidTransactionTimeout}
	case recovers && !repeated && !outrun && r.Previous != c.producer:
		return InitResponse{Code: partition.FencedProducer}
	case c.phase == Decided:
		return nil
	case repeated:
		return InitResponse{Producer: c.producer}
	}
	if c.phase == Open {
		c.decide(false)
	}
	if c.writer == c.producer && c.verdict == Committed {
		c.bump(Committed)
	} else {
		c.bump(Aborted)
	}
	if r.NewID || outrun {
		c.producer = Identity{ID: c.cfg.NewProducerID()}
	}
	if !recovers || outrun {
		c.previous, c.previousVerdict = r.Previous, Unknown
	}
	c.owner, c.home, c.client, c.timeoutMs = r.Owner, r.Home, r.Client, r.TimeoutMs
	if c.phase == Decided {
		return nil // it will be recognized as a repetition
	}
	return InitResponse{Producer: c.producer}
}

// isFromTheFuture reports whether the coordinator must have lost the record that issued an identity.
func (c *Coordinator) isFromTheFuture(id Identity) bool {
	return id.ID == c.producer.ID && id.Epoch > c.producer.Epoch
}

// checkIdentity returns the code for a request that needs the present identity.
func (c *Coordinator) checkIdentity(id Identity) partition.Code {
	switch {
	case c.Gone() || id == Identity{}:
		return partition.UnknownTransaction
	case id == c.producer:
		return partition.OK
	case id == c.previous && c.previousVerdict == Aborted:
		return partition.TransactionAborted
	case id == c.previous:
		return partition.InvalidTransactionState
	case id.ID != c.producer.ID, IsRandomName(c.name) && c.isFromTheFuture(id): // nobody takes over a random name
		return partition.UnknownTransaction
	}
	return partition.FencedProducer
}

// handleJoin implements the coordinator's part of rule T3.
func (c *Coordinator) handleJoin(r *JoinRequest) any {
	if code := c.checkIdentity(r.Producer); code != partition.OK {
		return JoinResponse{Code: code}
	}
	switch {
	case c.hasJoined(r.Participants...):
		return JoinResponse{Serial: c.serial}
	case !r.Add:
		return JoinResponse{Code: partition.InvalidTransactionState}
	case c.phase == Decided:
		return nil
	case !c.join(r.Participants, r.AgeMs):
		return JoinResponse{Code: partition.Malformed}
	}
	return JoinResponse{Serial: c.serial}
}

// hasJoined reports whether a transaction is open, and has all the participants.
func (c *Coordinator) hasJoined(all ...Participant) bool {
	return c.phase == Open && !slices.ContainsFunc(all, func(p Participant) bool { return !c.isParticipant[p] })
}

// join adds participants to the open transaction, or opens one that began ageMs ago. It returns false if
// they are too many. The phase must not be Decided.
func (c *Coordinator) join(all []Participant, ageMs int64) bool {
	total := len(c.participants)
	for _, p := range all {
		if !c.isParticipant[p] {
			total++
		}
	}
	if total > maxParticipants {
		return false
	}
	if c.phase == Idle {
		began := c.now.Add(-time.Duration(min(max(ageMs, 0), int64(c.timeoutMs))) * time.Millisecond)
		c.serial++
		c.phase, c.writer, c.verdict, c.startedMs, c.slotsUsed, c.stateChanged = Open, c.producer, Unknown, began.UnixMilli(), 0, true
		c.deadline = began.Add(c.timeout())
	}
	added := slot{serial: c.serial, participants: c.addNewParticipants(all)}
	c.write(recordKindParticipants, c.slotsUsed, added.encode())
	c.slotsUsed++
	c.slotsStored = max(c.slotsStored, c.slotsUsed)
	return true
}

// handleEnd implements rule T4, and the coordinator's part of T12.
func (c *Coordinator) handleEnd(r *EndRequest) any {
	switch {
	case len(r.Unjoined) == 0, c.checkIdentity(r.Producer) != partition.OK, c.hasJoined(r.Unjoined...):
	case r.Bump && !r.Commit && c.markersOverdue(c.now): // the partitions abort the orphans (rule T16)
	case c.phase == Decided:
		return nil
	case !r.Bump || !c.join(r.Unjoined, 0):
		return EndResponse{Code: partition.Malformed}
	}
	wanted, last := VerdictOf(r.Commit), Unknown
	if r.Producer == c.writer {
		last = c.verdict
	}
	switch code := c.checkIdentity(r.Producer); {
	case code == partition.UnknownTransaction || code == partition.FencedProducer:
		return EndResponse{Code: code, Verdict: last}
	case code != partition.OK && c.previousVerdict == wanted: // the sender has the previous identity
		return EndResponse{Producer: c.producer, Verdict: wanted}
	case code != partition.OK:
		return EndResponse{Code: code, Producer: c.producer, Verdict: c.previousVerdict}
	case c.phase == Open:
		if c.decide(r.Commit); r.Bump {
			c.bump(wanted)
		}
	case r.Bump && !r.Commit: // a Join may still be in flight
		c.bump(Aborted)
	case last != wanted:
		return EndResponse{Code: partition.InvalidTransactionState, Verdict: last}
	}
	return EndResponse{Producer: c.producer, Verdict: wanted}
}

// handleResolve implements the coordinator's part of rules T9 and T13.
func (c *Coordinator) handleResolve(r *ResolveRequest) ResolveResponse {
	// An identity that has ended a transaction and is still current predates KIP-890, and never defers.
	mayBeNamed := r.MayBeUnjoined && c.producer == Identity{r.ProducerID, r.Epoch} && (c.writer != c.producer || c.phase == Open)
	switch {
	case !mayBeNamed:
	case c.phase == Idle:
		c.join([]Participant{r.Participant}, r.AgeMs)
	case c.phase == Decided && r.AgeMs >= int64(c.timeoutMs):
		c.abortQueued("it has timed out behind the markers of the previous one")
	case c.markersStalled():
		c.abortQueued("it blocks readers, and an unavailable partition or group holds up the previous one")
	case c.phase == Decided:
		c.enqueue(r)
		return ResolveResponse{Code: partition.TransactionCompleting}
	case !c.hasJoined(r.Participant):
		return ResolveResponse{Code: partition.TransactionCompleting}
	}
	obsolete := r.MayBeUnjoined && c.writer.Epoch < r.Epoch // the participant would ignore the marker
	return ResolveResponse{Owed: c.writer.ID == r.ProducerID && c.isParticipant[r.Participant] && !obsolete}
}

func (c *Coordinator) handleAbort(r *AbortRequest) any {
	switch {
	case c.Gone():
		return Response{Code: partition.UnknownTransaction}
	case r.Serial == c.serial+1 && c.queued != nil:
		c.abortQueued("an operator has requested it")
	case r.Serial != c.serial || c.serial == 0 || c.verdict == Committed:
		return Response{Code: partition.InvalidTransactionState}
	case c.phase == Open:
		c.forceAbort("an operator has requested it")
	}
	return Response{}
}
