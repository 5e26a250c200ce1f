package group

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// replicationLag is the time in which a laggingStore commits a record. Tests tell by the elapsed
// virtual time whether something has waited for a commit.
const replicationLag = 10 * time.Millisecond

// A laggingStore commits each record replicationLag after its append.
type laggingStore struct {
	memStore
	commitTimes []time.Time // by offset
	waits       int
	scanErr     error
	scanTimes   []time.Time
}

func (s *laggingStore) Append(records []log.Record) (log.Offset, error) {
	end, err := s.memStore.Append(records)
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.commitTimes) < int(end) {
		s.commitTimes = append(s.commitTimes, time.Now().Add(replicationLag))
	}
	return end, err
}

func (s *laggingStore) Wait(ctx context.Context, end log.Offset) error {
	s.mu.Lock()
	s.waits++
	left := time.Until(s.commitTimes[end-1])
	s.mu.Unlock()
	if left > 0 {
		select {
		case <-time.After(left):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.memStore.Wait(ctx, end)
}

func (s *laggingStore) Scan(ctx context.Context, each func(log.Record) error) error {
	s.mu.Lock()
	s.scanTimes = append(s.scanTimes, time.Now())
	err := s.scanErr
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.memStore.Scan(ctx, each)
}

// fakePeers gives fixed responses, and records when markers are sent.
type fakePeers struct {
	joined      txn.JoinResponse
	resolved    txn.ResolveResponse
	err         error
	delay       time.Duration // of a Resolve, and of the marker to the group "slow"
	markerTimes chan time.Time
}

func (*fakePeers) NewProducerID() int64 { return 7 }

func (p *fakePeers) JoinTransaction(context.Context, txn.JoinRequest) (txn.JoinResponse, error) {
	return p.joined, p.err
}

func (p *fakePeers) ResolveTransaction(context.Context, txn.ResolveRequest) (txn.ResolveResponse, error) {
	time.Sleep(p.delay)
	return p.resolved, p.err
}

func (p *fakePeers) DeliverMarker(_ context.Context, to txn.Participant, _ log.Marker) error {
	p.markerTimes <- time.Now()
	if to.Group == "slow" {
		time.Sleep(p.delay)
	}
	return p.err
}

func (p *fakePeers) DeliverMarkers(ctx context.Context, m txn.Markers, _ func()) error {
	errs := make([]error, len(m.Participants))
	parallel.ForEach(len(errs), len(errs), func(i int) { errs[i] = p.DeliverMarker(ctx, m.Participants[i], m.Marker) })
	return errors.Join(errs...)
}

// fakeMetadata has topics, restore marks and brokers.
type fakeMetadata struct {
	markedTopics
	brokers []partition.Broker
}

func (m *fakeMetadata) Brokers() []partition.Broker { return m.brokers }

// logLines collects the output of a logger.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logLines) containing(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.lines), func(line string) bool { return !strings.Contains(line, text) })
}

// A serviceFixture is a running Service with fake surroundings.
type serviceFixture struct {
	*Service
	t        *testing.T
	store    laggingStore
	peers    fakePeers
	metadata fakeMetadata
	logged   logLines
	stop     func() // returns when Run has returned
}

// withService runs a test in virtual time. The topic "rides" exists.
func withService(t *testing.T, test func(t *testing.T, f *serviceFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &serviceFixture{t: t, stop: func() {}}
		f.peers = fakePeers{joined: txn.JoinResponse{Serial: 1}, markerTimes: make(chan time.Time, 10)}
		f.metadata.markedTopics = markedTopics{memTopics{"rides": singleTopicMetadata["rides"]}, map[partition.UUID]string{{1}: ""}}
		f.restart()
		defer func() { f.stop() }()
		test(t, f)
	})
}

// restart replaces the Service, as a change of leader does.
func (f *serviceFixture) restart() {
	f.stop()
	f.Service = NewService(ServiceConfig{Transactions: &f.peers, Logger: slog.New(slog.NewTextHandler(&f.logged, nil))}, &f.store, &f.metadata)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = f.Run(ctx) })
	f.stop = func() { cancel(); running.Wait() }
	synctest.Wait()
}

var transactionOwnerHome = txn.Home{Broker: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{}.WithStartCount(1)}

// openTransaction opens a transaction "t" with a timeout of one minute, and returns the request
// that commits it.
func (f *serviceFixture) openTransaction(groups ...string) txn.EndRequest {
	ctx := f.t.Context()
	id := f.InitTransactions(ctx, txn.InitRequest{Name: "t", Owner: partition.UUID{1}, Home: transactionOwnerHome, TimeoutMs: 60_000}).Producer
	for _, group := range groups {
		joined := f.JoinTransaction(ctx, txn.JoinRequest{Name: "t", Producer: id, Add: true, Participants: []txn.Participant{{Group: group}}})
		require.Equal(f.t, txn.JoinResponse{Serial: 1}, joined)
	}
	return txn.EndRequest{Name: "t", Producer: id, Commit: true}
}

func (f *serviceFixture) transactionInfo() txn.Info {
	return f.ListTransactions(f.t.Context(), txn.ListRequest{Name: "t"}).Transactions[0]
}

// committedOffsets returns the commits of the group "g".
func (f *serviceFixture) committedOffsets() []offsets.FetchAnswer {
	resp := f.Fetch(f.t.Context(), offsets.FetchRequest{Group: "g", MemberEpoch: offsets.NoMember})
	require.Equal(f.t, partition.OK, resp.Code)
	return resp.Partitions
}

// advance lets virtual time pass, and waits for all work that is due by then.
func advance(d time.Duration) {
	synctest.Wait()
	synctest.Sleep(d)
}
