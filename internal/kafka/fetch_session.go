package kafka

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetch session (KIP-227) saves a client with many partitions from listing all of them in every
// fetch. The listener remembers the partitions, and responds only with those that have records, a
// new end or an error; see fetch_session_response.go. It reads from the leaders through Samsa's own
// fetch sessions, one per leader; see fetch_session_leader.go.
//
// A session belongs to one connection. A client that reconnects gets FETCH_SESSION_ID_NOT_FOUND and
// opens a new one.

// sessionRevalidationInterval is how often a session rechecks the client's permissions and its
// partitions' leaders if the metadata has not changed.
const sessionRevalidationInterval = time.Second

// Special session epochs: a fetch without a session, and one that opens a session.
const (
	sessionlessEpoch    = -1
	initialSessionEpoch = 0
)

// A fetchSession holds the partitions that a client reads and its offsets in them.
type fetchSession struct {
	mu             sync.Mutex // held while a request is served, because another connection may evict the session
	id             int32
	epoch          int32 // epoch expected in the next request
	usesTopicIDs   bool  // the client identifies topics by ID (version 13 and later)
	uncommitted    bool  // the isolation level is read_uncommitted
	cacheEntry     *sessionCacheEntry
	topics         map[string]*sessionTopic         // by topicKey; nil once the session is released
	topicsByID     map[partition.UUID]*sessionTopic // the readable topics
	partitionCount int                              // number of partitions

	leaderSessions        map[partition.BrokerID]*leaderFetchSession
	queuedPartitions      []*sessionPartition // partitions waiting to be attached to a leader session
	responsePartitions    []*sessionPartition // partitions in the current or latest response
	unreportedPartitions  []*sessionPartition // partitions whose offsets the client has yet to learn
	movedPartitions       []*sessionPartition // partitions that have a movedEnd
	metadataChanged       <-chan struct{}     // identifies the metadata that revalidateTopicsAndLeaders last saw
	policy                *acl.Policy         // the ACLs that it applied, which may be older than that metadata
	revalidateAt          time.Time
	leaderDeclinedSession bool // a leader declined to open a session, so this one ends too
	skippedEmptyBatches   bool // in the latest read from the leaders, a partition returned only empty batches
	respondNow            bool // a partition of the current response has an error, or cannot take further records
}

// A sessionTopic is one topic of a fetch session.
type sessionTopic struct {
	name       string
	id         partition.UUID
	topic      partition.Topic
	errorCode  int16 // Kafka error code; 0 if the topic exists and the client may read it
	partitions map[int32]*sessionPartition
}

// A sessionPartition is one partition of a fetch session.
type sessionPartition struct {
	topic           *sessionTopic
	index           int32
	readRequest     partition.ReadPartition
	leaderSession   *leaderFetchSession // the session that awaits its records, or nil
	queuedForLeader bool                // it is in fetchSession.queuedPartitions
	removedByClient bool                // the client has removed it from the session
	timesDeferred   int                 // consecutive responses that had no space for its records

	reportedEnd log.Offset            // the readable end in the latest response that named it
	movedEnd    *partition.ReadAnswer // later offsets for the current response, or nil

	errorCode  int16 // this and the fields below hold the result for the next response
	result     partition.ReadAnswer
	records    []byte
	nextOffset log.Offset // the offset after records
}

// topicKey returns the topic's name or ID, whichever the client uses.
func (s *fetchSession) topicKey(name string, id partition.UUID) string {
	if s.usesTopicIDs {
		return string(id[:])
	}
	return name
}

// nextSessionEpoch returns the epoch after n. It wraps around to 1, skipping the special epochs.
func nextSessionEpoch(n int32) int32 {
	if n == math.MaxInt32 {
		return 1
	}
	return n + 1
}

// fetchSessionFor returns the session that an incremental fetch continues, or an error code. For a
// full fetch it returns nil, and closes the connection's previous session.
func (c *conn) fetchSessionFor(req *kmsg.FetchRequest) (*fetchSession, int16) {
	s := c.fetchSession
	switch {
	case req.Version < 7:
		return nil, 0
	case req.SessionEpoch <= initialSessionEpoch:
		c.closeFetchSession()
		return nil, 0
	case s == nil || s.id != req.SessionID || s.uncommitted != (req.IsolationLevel != readCommitted): // a leader's session has one level
		return nil, errcode.FetchSessionIDNotFound
	case s.epoch != req.SessionEpoch:
		return nil, errcode.InvalidFetchSessionEpoch
	case s.usesTopicIDs != (req.Version >= 13):
		return nil, errcode.FetchSessionTopicIDError
	}
	return s, 0
}

// openFetchSession creates a session with the partitions of a full fetch, and returns its ID. It
// returns 0 if there are no partitions or the cache is full.
func (c *conn) openFetchSession(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) int32 {
	s := &fetchSession{
		id:             rand.Int32N(math.MaxInt32) + 1,
		epoch:          initialSessionEpoch + 1,
		usesTopicIDs:   req.Version >= 13,
		uncommitted:    req.IsolationLevel != readCommitted,
		topics:         make(map[string]*sessionTopic),
		topicsByID:     make(map[partition.UUID]*sessionTopic),
		leaderSessions: make(map[partition.BrokerID]*leaderFetchSession),
	}
	s.updatePartitions(req.Topics)
	s.unreportedPartitions = nil // the full fetch has responded for them
	for _, t := range resp.Topics {
		partitions := s.topics[s.topicKey(t.Topic, t.TopicID)].partitions
		for i := range t.Partitions {
			s.noteReported(partitions[t.Partitions[i].Partition], &t.Partitions[i])
		}
	}
	s.cacheEntry = &sessionCacheEntry{partitionCount: s.partitionCount, onEvict: func() { s.releaseResources(c.listener) }}
	if s.partitionCount == 0 {
		return 0
	}
	evicted, ok := c.listener.fetchSessions.add(s.cacheEntry, time.Now())
	if !ok {
		return 0
	}
	if evicted != nil {
		c.listener.wg.Go(evicted.onEvict)
	}
	c.fetchSession = s
	return s.id
}

// closeFetchSession closes the connection's fetch session, if it has one.
func (c *conn) closeFetchSession() {
	if s := c.fetchSession; s != nil {
		c.fetchSession = nil
		c.listener.fetchSessions.remove(s.cacheEntry)
		s.releaseResources(c.listener)
	}
}

// releaseResources frees the session's memory, here and at the leaders.
func (s *fetchSession) releaseResources(l *Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ls := range s.leaderSessions {
		if ls.id != 0 {
			l.router.EndSession(ls.broker, ls.id)
		}
	}
	s.topics, s.topicsByID, s.leaderSessions, s.queuedPartitions, s.responsePartitions = nil, nil, nil, nil, nil
}

// incrementalFetch serves a request that continues the session. The response has session ID 0 if
// the session has ended.
func (s *fetchSession) incrementalFetch(ctx context.Context, c *conn, req *kmsg.FetchRequest, wait time.Duration) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	resp.Topics = []kmsg.FetchResponseTopic{}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.topics != nil { // nil if the session has been evicted
		s.forgetPartitions(req.ForgottenTopics)
		s.updatePartitions(req.Topics)
	}
	if !c.listener.fetchSessions.markUsed(s.cacheEntry, s.partitionCount, time.Now()) {
		resp.ErrorCode = errcode.FetchSessionIDNotFound
		return resp
	}
	s.epoch = nextSessionEpoch(s.epoch)
	c.readInTurn(ctx, wait, func(wait time.Duration) bool {
		s.awaitResults(ctx, c, req, wait)
		return slices.ContainsFunc(s.responsePartitions, func(p *sessionPartition) bool { return len(p.records) > 0 })
	})
	if !s.leaderDeclinedSession {
		resp.SessionID = s.id
	}
	resp.Topics = s.responseTopics(ctx, c, req.MaxBytes)
	return resp
}

// updatePartitions adds partitions to the session, or updates their fetch offsets.
func (s *fetchSession) updatePartitions(topics []kmsg.FetchRequestTopic) {
	for _, reqTopic := range topics {
		if len(reqTopic.Partitions) == 0 {
			continue // an empty topic would use memory without counting toward the limit
		}
		key := s.topicKey(reqTopic.Topic, reqTopic.TopicID)
		t := s.topics[key]
		if t == nil {
			t = &sessionTopic{name: reqTopic.Topic, id: reqTopic.TopicID, partitions: make(map[int32]*sessionPartition)}
			s.topics[key] = t
			s.metadataChanged = nil // make revalidateTopicsAndLeaders resolve the topic
		}
		for _, reqPart := range reqTopic.Partitions {
			p := t.partitions[reqPart.Partition]
			if p == nil {
				p = &sessionPartition{topic: t, index: reqPart.Partition}
				t.partitions[reqPart.Partition] = p
				s.partitionCount++
				s.unreportedPartitions = append(s.unreportedPartitions, p)
			}
			p.readRequest.Epoch = max(log.Epoch(reqPart.CurrentLeaderEpoch), log.NoEpoch)
			p.readRequest.From = log.Offset(reqPart.FetchOffset)
			p.readRequest.MaxBytes = reqPart.PartitionMaxBytes
			s.removeFromLeaderSession(p)
			s.queueForLeader(p)
		}
	}
}

// forgetPartitions removes partitions from the session.
func (s *fetchSession) forgetPartitions(topics []kmsg.FetchRequestForgottenTopic) {
	for _, reqTopic := range topics {
		key := s.topicKey(reqTopic.Topic, reqTopic.TopicID)
		t := s.topics[key]
		if t == nil {
			continue
		}
		for _, n := range reqTopic.Partitions {
			if p := t.partitions[n]; p != nil {
				s.removeFromLeaderSession(p)
				p.removedByClient = true
				delete(t.partitions, n)
				s.partitionCount--
			}
		}
		if len(t.partitions) == 0 {
			delete(s.topics, key)
			delete(s.topicsByID, t.topic.ID)
		}
	}
}

// queueForLeader schedules p for the next request to its leader.
func (s *fetchSession) queueForLeader(p *sessionPartition) {
	if !p.queuedForLeader {
		p.queuedForLeader = true
		s.queuedPartitions = append(s.queuedPartitions, p)
	}
}

// revalidateTopicsAndLeaders resolves and authorizes the session's topics again if the metadata or the
// ACLs have changed, or sessionRevalidationInterval has passed. It requeues the partitions whose topic,
// permission or leader has changed.
func (s *fetchSession) revalidateTopicsAndLeaders(ctx context.Context, c *conn) {
	_, changed := c.listener.router.View.Changed()
	if now := time.Now(); changed != s.metadataChanged || c.policy != s.policy || !now.Before(s.revalidateAt) {
		s.metadataChanged, s.policy, s.revalidateAt = changed, c.policy, now.Add(sessionRevalidationInterval)
		for _, t := range s.topics {
			delete(s.topicsByID, t.topic.ID)
			if t.topic, t.errorCode = unknownIfInvalid(c.readableTopic(ctx, s.usesTopicIDs, t.name, t.id)); t.errorCode == 0 {
				s.topicsByID[t.topic.ID] = t
			}
			for _, p := range t.partitions {
				if p.leaderSession != nil && (t.errorCode != 0 || p.readRequest.ID.Topic != t.topic.ID || p.leaderSession.broker != c.listener.leaderOf(p.readRequest.ID)) {
					s.removeFromLeaderSession(p)
					s.queueForLeader(p)
				}
			}
		}
	}
}
