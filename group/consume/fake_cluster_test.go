package consume

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// fetchSessionsDisabled makes all fake clusters decline to open fetch sessions.
var fetchSessionsDisabled bool

// TestMain runs all tests twice, with and without fetch sessions, because a broker may have no free
// session slot.
func TestMain(m *testing.M) {
	code := m.Run()
	if code == 0 {
		fetchSessionsDisabled = true
		code = m.Run()
	}
	os.Exit(code)
}

// A fakeCluster has topics "a", "b" and so on, whose leader is broker 1 by default, and a
// coordinator whose assignment the test controls.
type fakeCluster struct {
	injectFault func(kind string) (partition.Code, error) // called for every request, with mu held

	mu                    sync.Mutex // guards the fields below
	partitions            int        // partitions per topic
	topicRecreations      byte       // number of times that the topics were recreated
	metadataChanged       chan struct{}
	leader                map[partition.ID]Leader
	logs                  map[partition.ID]*fakeLog
	wakeFetches           chan struct{} // closed to wake delayed fetches
	fetchCount            int
	sessions              map[int64]*fakeSession
	sessionsOpened        int64         // number of sessions opened
	fetchSessionsDisabled bool          // decline to open sessions
	staleLeader           bool          // fetch responses carry leader epoch 0
	leaderLookups         int           // calls of Leaders since the test reset this field
	partitionsLookedUp    int           // total partitions passed to Leaders
	partitionsRequested   int           // total partitions listed in fetch requests
	readDelay             time.Duration // latency of a fetch response
	bytesPerSecond        int           // bandwidth of fetch responses; 0 means unlimited
	diskDelay             time.Duration // latency of Commit and FetchOffsets
	codec                 log.Compression
	commits               map[partition.ID]log.Offset
	commitRequests        []offsets.CommitRequest

	memberEpoch      group.MemberEpoch
	targetAssignment group.Assignment
	memberFenced     bool
	heartbeats       []group.HeartbeatRequest
	groupChanged     chan struct{} // closed to wake delayed heartbeats
	dropHeartbeats   bool          // heartbeats get no response
	sessionMs        int32
}

type fakeLog struct {
	start   log.Offset
	batches []log.Batch
}

func (l *fakeLog) end() log.Offset {
	if len(l.batches) == 0 {
		return l.start
	}
	return l.batches[len(l.batches)-1].Next()
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{
		partitions: 4, metadataChanged: make(chan struct{}), wakeFetches: make(chan struct{}), groupChanged: make(chan struct{}),
		leader: make(map[partition.ID]Leader), logs: make(map[partition.ID]*fakeLog),
		sessions: make(map[int64]*fakeSession), fetchSessionsDisabled: fetchSessionsDisabled,
		commits: make(map[partition.ID]log.Offset), sessionMs: 30_000,
	}
}

func testPartitionID(n int) partition.ID { return testPartitionIDInTopic("a", n) }

func testPartitionIDInTopic(topic string, n int) partition.ID {
	return partition.ID{Topic: partition.UUID{topic[0]}, Partition: partition.PartitionID(n)}
}

func (f *fakeCluster) log(id partition.ID) *fakeLog {
	l := f.logs[id]
	if l == nil {
		l = &fakeLog{}
		f.logs[id] = l
	}
	return l
}

// appendRecords appends one batch. Each record's value is its offset in decimal.
func (f *fakeCluster) appendRecords(id partition.ID, records int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.log(id)
	var b log.Builder
	first := l.end()
	for n := range records {
		b.Append(0, nil, fmt.Appendf(nil, "%d", int(first)+n), nil)
	}
	batch := b.Compress(f.codec)
	batch.Place(first, 1)
	l.batches = append(l.batches, batch)
	close(f.wakeFetches)
	f.wakeFetches = make(chan struct{})
}

// appendCompactedBatch appends a compacted batch that spans the given number of offsets, and of
// which only the first remaining records are left, possibly none.
func (f *fakeCluster) appendCompactedBatch(id partition.ID, offsets, remaining int) {
	f.appendRecords(id, max(remaining, 1))
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.log(id)
	b := l.batches[len(l.batches)-1]
	if remaining == 0 {
		b = b[:log.BatchOverhead:log.BatchOverhead]
		binary.BigEndian.PutUint32(b[8:], log.BatchOverhead-12)
		binary.BigEndian.PutUint32(b[57:], 0)
		b[22] = byte(log.Zstd) // an empty batch must not be decompressed
	}
	binary.BigEndian.PutUint32(b[23:], uint32(offsets-1))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	l.batches[len(l.batches)-1] = b
}

// assignPartitions sets the member's target assignment.
func (f *fakeCluster) assignPartitions(ids ...partition.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.SortFunc(ids, offsets.CompareID)
	f.targetAssignment = group.Assignment{Version: f.targetAssignment.Version + 1, Partitions: ids}
	f.wakeHeartbeats()
}

// wakeHeartbeats wakes the delayed heartbeats. The caller must hold mu.
func (f *fakeCluster) wakeHeartbeats() {
	close(f.groupChanged)
	f.groupChanged = make(chan struct{})
}

func (f *fakeCluster) withLock(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// recreateTopics deletes and recreates all topics, and writes the given number of records to
// partition 0 of topic a.
func (f *fakeCluster) recreateTopics(records int) partition.ID {
	f.withLock(func() { f.topicRecreations++ })
	id := testPartitionID(0)
	id.Topic[1] = f.topicRecreations
	f.appendRecords(id, records)
	f.withLock(func() {
		close(f.metadataChanged)
		f.metadataChanged = make(chan struct{})
	})
	return id
}

func (f *fakeCluster) checkFault(kind string) (partition.Code, error) {
	if f.injectFault == nil {
		return partition.OK, nil
	}
	return f.injectFault(kind)
}

func (f *fakeCluster) Topics(names []string) ([]Topic, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var topics []Topic
	for _, name := range names {
		id := testPartitionIDInTopic(name, 0).Topic
		id[1] = f.topicRecreations
		topics = append(topics, Topic{Name: name, ID: id, Partitions: f.partitions})
	}
	return topics, f.metadataChanged
}

func (f *fakeCluster) Leaders(ids []partition.ID) ([]Leader, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leaderLookups++; f.leaderLookups > 10_000 {
		panic("the consumer spins") // a busy loop would stop virtual time forever
	}
	f.partitionsLookedUp += len(ids)
	var leaders []Leader
	for _, id := range ids {
		l, ok := f.leader[id]
		if !ok {
			l = Leader{Broker: 1, Epoch: 1}
		}
		leaders = append(leaders, l)
	}
	return leaders, f.metadataChanged
}

// A fakeSession is the broker's side of a fetch session.
type fakeSession struct {
	id         int64
	epoch      int32
	partitions []fakeSessionPartition
}

// A fakeSessionPartition is a partition in a session. Only the request that listed it, or a later
// one, may respond for it, because a real broker handles a session's requests in order.
type fakeSessionPartition struct {
	partition.ReadPartition
	requestEpoch int32 // epoch of the request that listed it
}

// updateSession applies a request to the session that it continues or opens, and returns that
// session. It returns nil if the session is lost. The caller must hold mu.
func (f *fakeCluster) updateSession(req partition.SessionRequest) *fakeSession {
	k := f.sessions[req.Session]
	switch {
	case req.Epoch > 0 && (k == nil || k.epoch+1 != req.Epoch):
		return nil
	case req.Epoch > 0:
		k.epoch = req.Epoch
	default:
		delete(f.sessions, req.Session)
		k = &fakeSession{}
		if req.Epoch == 0 && !f.fetchSessionsDisabled {
			f.sessionsOpened++
			k.id = f.sessionsOpened
			f.sessions[k.id] = k
		}
	}
	for _, id := range req.Forgotten {
		k.partitions = slices.DeleteFunc(k.partitions, func(p fakeSessionPartition) bool { return p.ID == id })
	}
	for _, p := range req.Partitions {
		k.partitions = slices.DeleteFunc(k.partitions, func(q fakeSessionPartition) bool { return q.ID == p.ID })
		k.partitions = append(k.partitions, fakeSessionPartition{p, max(req.Epoch, 0)})
	}
	return k
}

func (f *fakeCluster) Read(ctx context.Context, _ partition.BrokerID, req partition.SessionRequest) (partition.SessionResponse, [][]byte, error) {
	wait := time.After(time.Duration(req.MaxWaitMs) * time.Millisecond)
	f.mu.Lock()
	f.partitionsRequested += len(req.Partitions)
	if k := f.sessions[req.Session]; k != nil && req.Epoch > k.epoch+1 { // a real connection keeps simultaneous requests in order
		f.mu.Unlock()
		time.Sleep(1)
		f.mu.Lock()
	}
	k := f.updateSession(req)
	if k != nil && k.epoch > 0 { // wake the session's previous request
		close(f.wakeFetches)
		f.wakeFetches = make(chan struct{})
	}
	f.mu.Unlock()
	if k == nil {
		return partition.SessionResponse{Lost: true}, nil, nil
	}
	for {
		f.mu.Lock()
		f.fetchCount++
		code, err := f.checkFault("read")
		if err != nil {
			f.mu.Unlock()
			return partition.SessionResponse{}, nil, err
		}
		budget := int(req.MaxBytes)
		resp, data := f.buildResponse(k, max(req.Epoch, 0), code, &budget)
		superseded := k.epoch > max(req.Epoch, 0)
		arrived, delay := f.wakeFetches, f.readDelay
		if f.bytesPerSecond > 0 {
			delay += time.Duration(int(req.MaxBytes)-budget) * time.Second / time.Duration(f.bytesPerSecond)
		}
		f.mu.Unlock()
		if err := sleepContext(ctx, delay); err != nil {
			return partition.SessionResponse{}, nil, err
		}
		if len(data) > 0 || superseded {
			return resp, data, nil
		}
		select {
		case <-arrived:
		case <-wait:
			return resp, data, nil
		case <-ctx.Done():
			return partition.SessionResponse{}, nil, ctx.Err()
		}
	}
}

// The fake hides no topic, loses no records, has no topic configurations, and is reached over a plain link.
func (*fakeCluster) ReadDenial(context.Context, string) error { return nil }
func (*fakeCluster) LossyEpoch(partition.ID) log.Epoch        { return 0 }
func (*fakeCluster) PollLink() idle.Condition                 { return nil }
func (*fakeCluster) SilenceLimit() time.Duration              { return 0 }
func (*fakeCluster) TestHooks() *testhook.Registry            { return nil }
func (*fakeCluster) TestObserver() testhook.Observer          { return nil }

func (*fakeCluster) CachedTopicConfig(partition.UUID) (partition.TopicConfig, bool) {
	return partition.TopicConfig{}, false
}

func (*fakeCluster) ValidateOffset(_ context.Context, _ string, _ partition.ID, offset log.Offset, _ log.Epoch) (log.Offset, error) {
	return offset, nil
}

func (*fakeCluster) WithEpoch(_ string, p offsets.PartitionCommit) offsets.PartitionCommit { return p }

func (f *fakeCluster) EndSession(_ partition.BrokerID, session int64) {
	f.withLock(func() { delete(f.sessions, session) })
}

// buildResponse builds the response for the session's partitions that have records or an error, and
// that were listed no later than the given epoch. The caller must hold mu.
func (f *fakeCluster) buildResponse(k *fakeSession, epoch int32, code partition.Code, budget *int) (partition.SessionResponse, [][]byte) {
	resp := partition.SessionResponse{Session: k.id}
	var data [][]byte
	k.partitions = slices.DeleteFunc(k.partitions, func(p fakeSessionPartition) bool {
		if p.requestEpoch > epoch {
			return false
		}
		a, d := f.readPartition(p.ReadPartition, code, budget)
		if a.Code == partition.OK && len(d) == 0 {
			return false
		}
		resp.Partitions = append(resp.Partitions, partition.SessionAnswer{ID: p.ID, ReadAnswer: a})
		data = append(data, d)
		return true
	})
	return resp, data
}

// sleepContext simulates a slow network or disk. It avoids timers with a zero duration, which can
// break synctest under the race detector (golang.org/issue/78156).
func sleepContext(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readPartition reads one partition of a request, and subtracts the bytes read from budget.
func (f *fakeCluster) readPartition(p partition.ReadPartition, code partition.Code, budget *int) (partition.ReadAnswer, []byte) {
	l := f.log(p.ID)
	a := partition.ReadAnswer{Code: code, Start: l.start, HighWatermark: l.end(), Epoch: 1, Leader: 1}
	if f.staleLeader {
		a.Epoch = 0
	}
	if code != partition.OK {
		return a, nil
	}
	if p.From < l.start || p.From > l.end() {
		a.Code = partition.OutOfRange
		return a, nil
	}
	var data []byte
	limit := min(int(p.MaxBytes), *budget)
	for _, b := range l.batches {
		if b.Next() > p.From && (len(data) == 0 && limit > 0 || len(data)+len(b) <= limit) {
			data = append(data, b...)
		}
	}
	*budget -= len(data)
	return a, data
}

func (f *fakeCluster) Info(_ context.Context, _ partition.BrokerID, req partition.InfoRequest) (partition.InfoResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	code, err := f.checkFault("info")
	l := f.log(req.ID)
	return partition.InfoResponse{Code: code, Start: l.start, HighWatermark: l.end(), End: l.end()}, err
}

func (f *fakeCluster) FindTime(_ context.Context, _ partition.BrokerID, req partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	code, err := f.checkFault("find")
	l := f.log(req.ID)
	resp := partition.FindTimeResponse{Code: code, Offset: l.end()}
	for _, b := range l.batches {
		for r := range b.Records() {
			if !resp.Found && r.Timestamp >= req.Time {
				resp.Found, resp.Offset = true, r.Offset
			}
		}
	}
	return resp, err
}

func (f *fakeCluster) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	f.mu.Lock()
	if len(f.heartbeats) > 0 && f.heartbeats[len(f.heartbeats)-1].Sequence > req.Sequence {
		f.mu.Unlock()
		return group.HeartbeatResponse{}, errors.New("late")
	}
	f.heartbeats = append(f.heartbeats, req)
	if code, err := f.checkFault("heartbeat"); code != partition.OK || err != nil {
		f.mu.Unlock()
		return group.HeartbeatResponse{Code: code}, err
	}
	if f.dropHeartbeats {
		f.mu.Unlock()
		<-ctx.Done()
		return group.HeartbeatResponse{}, ctx.Err()
	}
	if req.Epoch == group.Join {
		f.memberEpoch++
		f.memberFenced = false
	}
	maxDelay := time.After(3 * time.Second)
	for {
		resp := group.HeartbeatResponse{Epoch: f.memberEpoch, IntervalMs: 3000, SessionMs: f.sessionMs}
		if slices.ContainsFunc(req.Owned, func(id partition.ID) bool { return !slices.Contains(f.targetAssignment.Partitions, id) }) {
			resp.RebalanceMs = 60_000
		}
		if f.memberFenced {
			f.mu.Unlock()
			return group.HeartbeatResponse{Code: partition.FencedMember}, nil
		}
		if req.Version != f.targetAssignment.Version && req.Epoch != group.Leave {
			target := f.targetAssignment
			resp.Assignment = &target
		}
		changed := f.groupChanged
		f.mu.Unlock()
		if resp.Assignment != nil || req.Epoch == group.Leave {
			return resp, nil
		}
		select {
		case <-changed:
		case <-maxDelay:
			return resp, nil
		case <-ctx.Done():
			return group.HeartbeatResponse{}, ctx.Err()
		}
		f.mu.Lock()
	}
}

func (f *fakeCluster) Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	if err := f.simulateDiskDelay(ctx); err != nil {
		return offsets.CommitResponse{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if code, err := f.checkFault("commit"); code != partition.OK || err != nil {
		return offsets.CommitResponse{Code: code}, err
	}
	if f.memberFenced || req.MemberEpoch != f.memberEpoch {
		return offsets.CommitResponse{Code: partition.FencedMember}, nil
	}
	f.commitRequests = append(f.commitRequests, req)
	for _, p := range req.Partitions {
		f.commits[p.ID] = p.Offset
	}
	return offsets.CommitResponse{Partitions: make([]partition.Code, len(req.Partitions))}, nil
}

// simulateDiskDelay waits for the coordinator's simulated disk.
func (f *fakeCluster) simulateDiskDelay(ctx context.Context) error {
	f.mu.Lock()
	delay := f.diskDelay
	f.mu.Unlock()
	if delay == 0 {
		return nil
	}
	return sleepContext(ctx, delay)
}

func (f *fakeCluster) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	if err := f.simulateDiskDelay(ctx); err != nil {
		return offsets.FetchResponse{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	code, err := f.checkFault("fetch")
	if code != partition.OK || err != nil {
		return offsets.FetchResponse{Code: code}, err
	}
	var resp offsets.FetchResponse
	for _, id := range req.Partitions {
		off, ok := f.commits[id]
		resp.Partitions = append(resp.Partitions, offsets.FetchAnswer{ID: id, Found: ok, Commit: offsets.Commit{Offset: off}})
	}
	return resp, nil
}

// committedOffset returns a partition's committed offset, or -1 if there is none.
func (f *fakeCluster) committedOffset(id partition.ID) log.Offset {
	f.mu.Lock()
	defer f.mu.Unlock()
	if off, ok := f.commits[id]; ok {
		return off
	}
	return -1
}

func newTestConsumer(t *testing.T, cfg Config, f *fakeCluster) *Consumer {
	t.Helper()
	c, err := New(cfg, f)
	require.NoError(t, err)
	c.fetch.minFetchSessionPartitions = 0 // use sessions even in tests with few partitions
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func groupConfig() Config { return Config{Group: "g", Member: "m", Topics: []string{"a"}} }

func testTopicPartition(n int) TopicPartition { return TopicPartition{"a", partition.PartitionID(n)} }

// readRecords runs a loop and breaks out of it at the n-th record, which stays unprocessed.
func readRecords(t *testing.T, ctx context.Context, c *Consumer, n int) []Record {
	t.Helper()
	var recs []Record
	for rec, err := range c.Records(ctx) {
		require.NoError(t, err)
		if recs = append(recs, rec); len(recs) == n {
			break
		}
	}
	return recs
}

func offsetsOf(recs []Record) []log.Offset {
	var all []log.Offset
	for _, r := range recs {
		all = append(all, r.Offset)
	}
	return all
}
