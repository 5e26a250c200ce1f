package produce

import (
	"container/list"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// These are the numbers of calls with an unknown outcome that a producer remembers for each partition.
// An outage can leave every concurrent call of SendIfUnchanged in that state.
const (
	maxUnresolvedSends    = 1024
	maxUnresolvedKeySends = 64 << 10
)

// A conditionalSend holds the values that a repeated conditional send needs to build the same batch
// as the first.
type conditionalSend struct {
	expectedEnd log.Offset
	batchID     window.BatchID    // zero until the batch has been queued
	timestamp   int64             // for the records that have none
	digest      [sha256.Size]byte // of the records; set only in unresolvedSends
}

// sendArguments identifies the calls that repeat each other.
type sendArguments struct {
	expectedEnd log.Offset
	digest      [sha256.Size]byte
}

// unresolvedSends holds the conditional sends of one partition that ended with an unknown outcome,
// so that the application can repeat them. It is safe for concurrent use.
type unresolvedSends struct {
	mu          sync.Mutex
	sends       list.List                         // of conditionalSend, oldest first
	byArguments map[sendArguments][]*list.Element // oldest first
}

// add remembers the send of recs, and evicts the oldest one if there are more than limit.
func (u *unresolvedSends) add(s conditionalSend, recs []Record, limit int) {
	s.digest = digestOf(recs)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.sends.Len() == limit {
		oldest := u.sends.Front().Value.(conditionalSend)
		u.remove(sendArguments{oldest.expectedEnd, oldest.digest})
	}
	if u.byArguments == nil {
		u.byArguments = make(map[sendArguments][]*list.Element)
	}
	args := sendArguments{s.expectedEnd, s.digest}
	u.byArguments[args] = append(u.byArguments[args], u.sends.PushBack(s))
}

// take removes and returns a send of the same records at the same offset. Only one caller gets it,
// so two rivals with equal records cannot both succeed.
func (u *unresolvedSends) take(expectedEnd log.Offset, recs []Record) (conditionalSend, bool) {
	u.mu.Lock()
	isEmpty := u.sends.Len() == 0
	u.mu.Unlock()
	if isEmpty {
		return conditionalSend{}, false // the usual case, which needs no digest
	}
	args := sendArguments{expectedEnd, digestOf(recs)}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.remove(args)
}

// contains reports whether a send of the same records at the same offset is unresolved.
func (u *unresolvedSends) contains(expectedEnd log.Offset, recs []Record) bool {
	args := sendArguments{expectedEnd, digestOf(recs)}
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.byArguments[args]) > 0
}

// remove removes the oldest send with the given arguments. The caller holds mu.
func (u *unresolvedSends) remove(args sendArguments) (conditionalSend, bool) {
	elements := u.byArguments[args]
	if len(elements) == 0 {
		return conditionalSend{}, false
	}
	u.byArguments[args] = elements[1:]
	if len(elements) == 1 {
		delete(u.byArguments, args)
	}
	return u.sends.Remove(elements[0]).(conditionalSend), true
}

// repeatsUnresolvedSend reports whether a call that has failed with err before it found its queue
// repeats one with an unknown outcome. find returns the sends to search in a topic of that name, or nil.
func (p *Producer) repeatsUnresolvedSend(err error, name string, end log.Offset, recs []Record, find func(*topic) *unresolvedSends) bool {
	if errors.Is(err, partition.UnknownTopic) || errors.Is(err, partition.TopicDeleted) {
		return false // the topic's records are gone
	}
	p.mu.Lock()
	topics := slices.Collect(maps.Values(p.topicsByID)) // the index by name may have dropped the topic
	p.mu.Unlock()
	return slices.ContainsFunc(topics, func(t *topic) bool {
		if t.name != name {
			return false
		}
		sends := find(t)
		return sends != nil && sends.contains(end, recs)
	})
}

// digestOf hashes the keys, values and headers of recs.
func digestOf(recs []Record) [sha256.Size]byte {
	var b log.Builder
	b.Reset(nil)
	for i := range recs {
		b.Append(0, recs[i].Key, recs[i].Value, recs[i].Headers)
	}
	return sha256.Sum256(b.Build())
}
