package kafka

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetch session (KIP-227) spares a client with many partitions to name all of them in each fetch. The listener
// keeps them, and answers with those that have records or an error. It reads them from their leaders through
// sessions of Samsa's own, which keep them too.
//
// A session belongs to one connection. A client that connects again gets FETCH_SESSION_ID_NOT_FOUND, and opens a new one.

// lookAgain is how often a session looks at the rights of its client, and at all partitions.
const lookAgain = time.Second

// The epochs of a fetch without a session, and of one that opens a session.
const (
	noSession  = -1
	newSession = 0
)

// A fetchSession is what a client reads.
type fetchSession struct {
	mu     sync.Mutex // held while a request is answered
	id     int32
	epoch  int32 // of the next request
	byID   bool  // the client names topics by their ids
	slot   *slot
	topics map[string]*keptTopic // by the name or the id that the client gives
	ids    map[partition.UUID]*keptTopic
	size   int // partitions

	readers map[partition.BrokerID]*reader
	due     []*kept // that no reader has
	told    []*kept // that the newest answer has
	seen    <-chan struct{}
	lookAt  time.Time
	over    bool // a leader keeps no session for it
	skipped bool // the newest responses had only empty batches for some partition
}

// A keptTopic is a topic of a fetch session.
type keptTopic struct {
	name  string
	id    partition.UUID
	topic partition.Topic
	code  int16 // Kafka's number of the error; 0: the client may read the topic
	parts map[int32]*kept
}

// A kept is a partition of a fetch session.
type kept struct {
	topic *keptTopic
	n     int32
	ask   partition.ReadPartition
	at    *reader // that waits for its records; nil: none
	due   bool
	gone  bool // the client has taken it out

	code    int16 // of the answer, as are the two below
	answer  partition.ReadAnswer
	records []byte
}

// key returns what identifies a topic to the client.
func (s *fetchSession) key(name string, id partition.UUID) string {
	if s.byID {
		return string(id[:])
	}
	return name
}

// nextEpoch returns the epoch after another one, which is at least 0.
func nextEpoch(n int32) int32 {
	if n == math.MaxInt32 {
		return 1
	}
	return n + 1
}

// sessionOf returns the session that a fetch goes on with. It returns nil if the fetch names all partitions, and
// Kafka's number of the error if there is no such session.
func (c *conn) sessionOf(r *kmsg.FetchRequest) (*fetchSession, int16) {
	s := c.session
	switch {
	case r.Version < 7:
		return nil, 0
	case r.SessionEpoch <= newSession:
		c.endSession()
		return nil, 0
	case s == nil || s.id != r.SessionID:
		return nil, sessionNotFound
	case s.epoch != r.SessionEpoch:
		return nil, invalidSessionEpoch
	case s.byID != (r.Version >= 13):
		return nil, sessionTopicID
	}
	return s, 0
}

// openSession keeps what a fetch has named, if there is room. It returns the id of the session, or 0.
func (c *conn) openSession(r *kmsg.FetchRequest) int32 {
	s := &fetchSession{
		id: rand.Int32N(math.MaxInt32) + 1, epoch: newSession + 1, byID: r.Version >= 13,
		topics: make(map[string]*keptTopic), ids: make(map[partition.UUID]*keptTopic), readers: make(map[partition.BrokerID]*reader),
	}
	s.name(r.Topics)
	s.slot = &slot{size: s.size, drop: func() { s.drop(c.l) }}
	if s.size == 0 {
		return 0
	}
	lost, ok := c.l.slots.open(s.slot, time.Now())
	if !ok {
		return 0
	}
	if lost != nil {
		c.l.ended.Go(lost.drop)
	}
	c.session = s
	return s.id
}

// endSession closes the connection's session, if there is one.
func (c *conn) endSession() {
	if s := c.session; s != nil {
		c.session = nil
		c.l.slots.close(s.slot)
		s.drop(c.l)
	}
}

// drop frees the memory of a session here and at the leaders.
func (s *fetchSession) drop(l *Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.readers {
		if r.id != 0 {
			l.router.EndSession(r.broker, r.id)
		}
	}
	s.topics, s.ids, s.readers, s.due, s.told = nil, nil, nil, nil, nil
}

// fetch answers a request that goes on with the session.
func (s *fetchSession) fetch(ctx context.Context, c *conn, r *kmsg.FetchRequest, wait time.Duration) *kmsg.FetchResponse {
	a := kmsg.NewPtrFetchResponse()
	a.Topics = []kmsg.FetchResponseTopic{}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.topics != nil { // it may have lost its slot
		s.forget(r.ForgottenTopics)
		s.name(r.Topics)
	}
	if !c.l.slots.use(s.slot, s.size, time.Now()) {
		a.ErrorCode = sessionNotFound
		return a
	}
	s.epoch = nextEpoch(s.epoch)
	s.gather(ctx, c, r, wait)
	if !s.over {
		a.SessionID = s.id
	}
	at := make(map[*keptTopic]int)
	for _, p := range s.told {
		i, known := at[p.topic]
		if !known {
			i = len(a.Topics)
			at[p.topic] = i
			x := kmsg.NewFetchResponseTopic()
			x.Topic, x.TopicID = p.topic.name, p.topic.id
			a.Topics = append(a.Topics, x)
		}
		y := newFetched(p.n, p.code)
		if p.code == 0 {
			fillFetched(&y, p.answer, p.records)
		}
		a.Topics[i].Partitions = append(a.Topics[i].Partitions, y)
		p.records = nil
	}
	return a
}

// name adds partitions, or notes from where the client reads them now.
func (s *fetchSession) name(topics []kmsg.FetchRequestTopic) {
	for _, q := range topics {
		if len(q.Partitions) == 0 {
			continue // it would take memory that does not count
		}
		key := s.key(q.Topic, q.TopicID)
		t := s.topics[key]
		if t == nil {
			t = &keptTopic{name: q.Topic, id: q.TopicID, parts: make(map[int32]*kept)}
			s.topics[key] = t
			s.seen = nil // look at it
		}
		for _, q := range q.Partitions {
			p := t.parts[q.Partition]
			if p == nil {
				p = &kept{topic: t, n: q.Partition}
				t.parts[q.Partition] = p
				s.size++
			}
			p.ask.Epoch, p.ask.From, p.ask.MaxBytes = log.NoEpoch, log.Offset(q.FetchOffset), q.PartitionMaxBytes
			s.leave(p)
			s.queue(p)
		}
	}
}

// forget takes partitions out.
func (s *fetchSession) forget(topics []kmsg.FetchRequestForgottenTopic) {
	for _, q := range topics {
		key := s.key(q.Topic, q.TopicID)
		t := s.topics[key]
		if t == nil {
			continue
		}
		for _, n := range q.Partitions {
			if p := t.parts[n]; p != nil {
				s.leave(p)
				p.gone = true
				delete(t.parts, n)
				s.size--
			}
		}
		if len(t.parts) == 0 {
			delete(s.topics, key)
			delete(s.ids, t.topic.ID)
		}
	}
}

// queue has the next request to its leader name a partition.
func (s *fetchSession) queue(p *kept) {
	if !p.due {
		p.due = true
		s.due = append(s.due, p)
	}
}

// look notes what else has changed: topics, rights and leaders.
func (s *fetchSession) look(ctx context.Context, c *conn) {
	_, changed := c.l.router.View.Changed()
	if now := time.Now(); changed != s.seen || !now.Before(s.lookAt) {
		s.seen, s.lookAt = changed, now.Add(lookAgain)
		for _, t := range s.topics {
			delete(s.ids, t.topic.ID)
			if t.topic, t.code = c.readable(ctx, s.byID, t.name, t.id); t.code == 0 {
				s.ids[t.topic.ID] = t
			}
			for _, p := range t.parts {
				if p.at != nil && (t.code != 0 || p.ask.ID.Topic != t.topic.ID || p.at.broker != c.l.leaderOf(p.ask.ID)) {
					s.leave(p)
					s.queue(p)
				}
			}
		}
	}
}

// readable returns a topic that the client may read, or Kafka's number of the error.
func (c *conn) readable(ctx context.Context, byID bool, name string, id partition.UUID) (topic partition.Topic, code int16) {
	if byID {
		topic, code = c.l.findID(ctx, id)
	} else {
		topic, code = c.l.find(ctx, name)
	}
	if code == 0 && !c.allowed(samsa.OpRead, topic.Config.Name, "") {
		code = topicDenied
	}
	return topic, code
}
