package resize

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

type statuses = map[partition.BrokerID]protocol.BrokerStatusResponse

// A fakeBroker is broker 1 of a fixture, as an executor or a client sees it. It records requests
// without applying them, and must be used in a synctest bubble.
type fakeBroker struct {
	cluster.View // the methods that a resize does not call
	router       *cluster.Router

	// A test sets these before the first request.
	statuses   statuses // other brokers never respond
	refused    string   // the description of a request that fails
	outOfTouch bool
	oldResize  *partition.Resize // if set, the metadata changes between Resize and Image

	mu                             sync.Mutex
	state                          fixture
	metadataChanged, quorumChanged chan struct{}
	requests                       []string
	statusRequests                 ids
	images                         int // calls of Image, which copies all metadata
}

func newFakeBroker(t *testing.T, f fixture) *fakeBroker {
	b := &fakeBroker{state: f, metadataChanged: make(chan struct{}), quorumChanged: make(chan struct{})}
	b.router = cluster.New(b, b.serve, slog.New(slog.DiscardHandler))
	t.Cleanup(b.router.Close)
	return b
}

func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// advance lets virtual time pass, and waits for the effects.
func advance(d time.Duration) {
	synctest.Sleep(d)
}

// set replaces the state, and waits for the immediate effects.
func (b *fakeBroker) set(f fixture) {
	b.mu.Lock()
	changed := &b.metadataChanged
	if f.noController != b.state.noController {
		changed = &b.quorumChanged
	}
	close(*changed)
	b.state, *changed = f, make(chan struct{})
	b.mu.Unlock()
	synctest.Wait()
}

// takeRequests returns the requests since the last call.
func (b *fakeBroker) takeRequests() (requests []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	requests, b.requests = b.requests, nil
	return requests
}

func (b *fakeBroker) metadata() partition.Image {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state.image()
}

func (b *fakeBroker) Brokers() []partition.Broker    { return b.metadata().Brokers }
func (b *fakeBroker) Controller() partition.BrokerID { return b.metadata().Controller }
func (b *fakeBroker) Voters() ids                    { return b.metadata().Voters }
func (b *fakeBroker) InTouch() bool                  { return !b.outOfTouch }

func (b *fakeBroker) Broker(id partition.BrokerID) (partition.Broker, bool) {
	return b.Brokers()[id-1], true
}

func (b *fakeBroker) TopicByID(id partition.UUID) (partition.Topic, bool) {
	topics := b.metadata().Topics
	if i := slices.IndexFunc(topics, func(t partition.Topic) bool { return t.ID == id }); i >= 0 {
		return topics[i], true
	}
	return partition.Topic{}, false
}

func (b *fakeBroker) Resize() partition.Resize {
	if b.oldResize != nil {
		return *b.oldResize
	}
	return b.metadata().Resize
}

func (b *fakeBroker) Image() partition.Image {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.images++
	return b.state.image()
}

func (b *fakeBroker) Changed() (log.Offset, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state.image().Offset, b.metadataChanged
}

func (b *fakeBroker) Watch() (quorum.Status, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return quorum.Status{Self: 1, Leading: !b.state.noController, Voters: votersOf(b.state.image().Voters), Learners: votersOf(b.state.learners)}, b.quorumChanged
}

func votersOf(brokers ids) (voters []quorum.Voter) {
	for _, id := range brokers {
		voters = append(voters, quorum.Voter{ID: id})
	}
	return voters
}

func (b *fakeBroker) HandleChange(_ context.Context, request any) partition.ChangeResponse {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests = append(b.requests, describe(request))
	if describe(request) == b.refused {
		return partition.ChangeResponse{Code: partition.Denied, Text: "refused"}
	}
	return partition.ChangeResponse{}
}

func (b *fakeBroker) HandleVoter(ctx context.Context, req partition.VoterRequest) partition.ChangeResponse {
	return b.HandleChange(ctx, req)
}

func (b *fakeBroker) Transfer(ctx context.Context, to partition.BrokerID) error {
	return responseError(b.HandleChange(ctx, fmt.Sprint("hand over to ", to)))
}

func (b *fakeBroker) serve(ctx context.Context, to partition.Broker, f transport.Frame) (transport.Frame, error) {
	if f.Kind == protocol.Resize.Kind {
		req, err := protocol.Resize.DecodeRequest(f.Head)
		return protocol.Resize.ResponseFrame(b.HandleChange(ctx, req), nil), err
	}
	b.mu.Lock()
	b.statusRequests = append(b.statusRequests, to.ID)
	slices.Sort(b.statusRequests)
	b.mu.Unlock()
	if status, ok := b.statuses[to.ID]; ok {
		return protocol.BrokerStatus.ResponseFrame(status, nil), nil
	}
	<-ctx.Done()
	return transport.Frame{}, ctx.Err()
}
