package multiproduce

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	never   = 24 * time.Hour
	timeout = 10 * time.Second

	processMemory = 2 << 30
)

// A behavior is how one partition of a fakeNode handles a batch.
type behavior struct {
	buffers bool
	takes   time.Duration
}

// A fakeNode acknowledges the batch of partition p with the offset firstOffset(p).
type fakeNode struct {
	partitions []behavior
	appends    atomic.Int32
	waiting    sync.Map // the partitions whose batch waits for its result
}

func firstOffset(p int) log.Offset { return log.Offset(100 + p) }

func (n *fakeNode) TryProduce(req partition.ProduceRequest, _ log.Batch, notify func()) (partition.ProduceResponse, func(context.Context) partition.Code) {
	p := int(req.ID.Partition)
	if !n.partitions[p].buffers {
		return partition.ProduceResponse{}, nil
	}
	n.appends.Add(1)
	n.waiting.Store(p, true)
	var committed atomic.Bool
	time.AfterFunc(n.partitions[p].takes, func() {
		committed.Store(true)
		notify() // even after wait has given up, as the real node may
	})
	return partition.ProduceResponse{First: firstOffset(p)}, func(context.Context) partition.Code {
		if _, ok := n.waiting.LoadAndDelete(p); !ok {
			panic("wait was called twice")
		}
		if !committed.Load() {
			return partition.TimedOut
		}
		return partition.OK
	}
}

func (n *fakeNode) Produce(ctx context.Context, req partition.ProduceRequest, _ log.Batch) partition.ProduceResponse {
	p := int(req.ID.Partition)
	n.appends.Add(1)
	n.waiting.Store(p, true)
	defer n.waiting.Delete(p)
	select {
	case <-time.After(n.partitions[p].takes):
		return partition.ProduceResponse{First: firstOffset(p)}
	case <-ctx.Done():
		return partition.ProduceResponse{Code: partition.TimedOut}
	}
}

func (n *fakeNode) waitingPartitions() (all []int) {
	synctest.Wait()
	for p := range n.partitions {
		if _, ok := n.waiting.Load(p); ok {
			all = append(all, p)
		}
	}
	return all
}

func partFor(p int) partition.ProduceRequest {
	return partition.ProduceRequest{ID: partition.ID{Partition: partition.PartitionID(p)}, TimeoutMs: int32(timeout.Milliseconds())}
}

// requestFor returns a request for the first n partitions.
func requestFor(n int) (req Request, batches [][]byte) {
	for p := range n {
		req.Parts = append(req.Parts, partFor(p))
		batches = append(batches, []byte("batch"))
	}
	return req, batches
}

var allowAll = Authorizer{Check: func(context.Context, partition.ProduceRequest) (partition.Code, string) { return partition.OK, "" }}

// withLeader runs test for partitions that take the given times, once on each way of appending. The leader
// must have released everything by the end of the test.
func withLeader(t *testing.T, takes []time.Duration, test func(*testing.T, *Leader, *fakeNode)) {
	for name, buffers := range map[string]bool{"buffered": true, "on workers": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := new(fakeNode)
				for _, d := range takes {
					node.partitions = append(node.partitions, behavior{buffers, d})
				}
				l := NewLeader(node, processMemory)
				test(t, l, node)
				requireIdle(t, l, node)
			})
		})
	}
}

func requireIdle(t *testing.T, l *Leader, node *fakeNode) {
	t.Helper()
	require.Empty(t, node.waitingPartitions())
	require.Empty(t, l.pending)
	require.Zero(t, l.usedBytes.Load())
}

func codesOf(resp Response) map[int]partition.Code {
	codes := make(map[int]partition.Code)
	for _, result := range resp.Results {
		codes[result.Part] = result.Code
	}
	return codes
}

func produceAll(ctx context.Context, l *Leader, node *fakeNode) Response {
	req, batches := requestFor(len(node.partitions))
	return l.Produce(ctx, req, batches, allowAll)
}

func TestLeaderRespondsAsSoonAsAllPartsHaveResults(t *testing.T) {
	withLeader(t, []time.Duration{time.Second, time.Second + Linger/2}, func(t *testing.T, l *Leader, node *fakeNode) {
		began := time.Now()
		resp := produceAll(t.Context(), l, node)
		require.Equal(t, time.Second+Linger/2, time.Since(began))
		require.Equal(t, Response{Results: []Result{
			{Part: 0, First: 100},
			{Part: 1, First: 101},
		}}, resp)
	})
}

func TestSlowPartStaysPendingUntilAwaited(t *testing.T) {
	withLeader(t, []time.Duration{2 * time.Second, time.Millisecond, time.Second}, func(t *testing.T, l *Leader, node *fakeNode) {
		began := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		resp := produceAll(ctx, l, node)
		cancel() // as a transport does
		require.Equal(t, time.Millisecond+Linger, time.Since(began))
		require.Equal(t, map[int]partition.Code{1: partition.OK}, codesOf(resp))

		used := resp.Ticket
		resp = l.Await(t.Context(), AwaitRequest{Ticket: used, Parts: []int{0, 2}})
		require.Equal(t, time.Second+Linger, time.Since(began))
		require.Equal(t, map[int]partition.Code{2: partition.OK}, codesOf(resp))
		require.Zero(t, l.Await(t.Context(), AwaitRequest{Ticket: used, Parts: []int{0}}))

		time.Sleep(2 * time.Second)
		resp = l.Await(t.Context(), AwaitRequest{Ticket: resp.Ticket, Parts: []int{0, MaxParts - 1}})
		require.Equal(t, Response{Results: []Result{{First: 100}}}, resp)
		require.EqualValues(t, 3, node.appends.Load())
	})
}

func TestAwaitCancelsUnlistedParts(t *testing.T) {
	withLeader(t, []time.Duration{0, never, time.Second}, func(t *testing.T, l *Leader, node *fakeNode) {
		resp := produceAll(t.Context(), l, node)
		resp = l.Await(t.Context(), AwaitRequest{Ticket: resp.Ticket, Parts: []int{2}})
		require.Equal(t, map[int]partition.Code{2: partition.OK}, codesOf(resp))
		require.Zero(t, resp.Ticket)
	})
}

func TestEachPartHasItsOwnTimeout(t *testing.T) {
	withLeader(t, []time.Duration{never, never}, func(t *testing.T, l *Leader, _ *fakeNode) {
		began := time.Now()
		req, batches := requestFor(2)
		req.Parts[1].TimeoutMs = 1000
		resp := l.Produce(t.Context(), req, batches, allowAll)
		require.Equal(t, time.Second+Linger, time.Since(began))
		require.Equal(t, map[int]partition.Code{1: partition.TimedOut}, codesOf(resp))

		resp = l.Await(t.Context(), AwaitRequest{Ticket: resp.Ticket, Parts: []int{0}})
		require.Equal(t, timeout, time.Since(began))
		require.Equal(t, map[int]partition.Code{0: partition.TimedOut}, codesOf(resp))
	})
}

func TestPendingPartsEndWithoutTheirClient(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *Leader, Ticket){
		"timeout": func(*testing.T, *Leader, Ticket) { time.Sleep(timeout) },
		"close":   func(_ *testing.T, l *Leader, _ Ticket) { l.Close() },
		"canceled await": func(t *testing.T, l *Leader, ticket Ticket) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.Zero(t, l.Await(ctx, AwaitRequest{Ticket: ticket, Parts: []int{1}}).Ticket)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, []time.Duration{0, never}, func(t *testing.T, l *Leader, node *fakeNode) {
				resp := produceAll(t.Context(), l, node)
				require.Equal(t, []int{1}, node.waitingPartitions())
				end(t, l, resp.Ticket)
			})
		})
	}
}

func TestClosedLeaderKeepsNoPendingParts(t *testing.T) {
	withLeader(t, []time.Duration{0, never}, func(t *testing.T, l *Leader, node *fakeNode) {
		l.Close()
		require.Zero(t, produceAll(t.Context(), l, node).Ticket)
	})
}

func TestDeniedPartIsNotAppendedAndAffectsNoOther(t *testing.T) {
	for _, mayBlock := range []bool{false, true} {
		withLeader(t, []time.Duration{0, 0}, func(t *testing.T, l *Leader, node *fakeNode) {
			check := func(_ context.Context, part partition.ProduceRequest) (partition.Code, string) {
				if part.ID.Partition == 0 {
					return partition.Denied, "why"
				}
				return partition.OK, ""
			}
			req, batches := requestFor(2)
			resp := l.Produce(t.Context(), req, batches, Authorizer{check, mayBlock})
			require.Equal(t, map[int]partition.Code{0: partition.Denied, 1: partition.OK}, codesOf(resp))
			require.Equal(t, "why", resp.Results[0].Denial)
			require.EqualValues(t, 1, node.appends.Load())
		})
	}
}

func TestLeaderAppendsNothingOfMalformedRequest(t *testing.T) {
	for name, damage := range map[string]func(Request, [][]byte) [][]byte{
		"missing batch":   func(_ Request, batches [][]byte) [][]byte { return batches[:1] },
		"too many bytes":  func(_ Request, batches [][]byte) [][]byte { return append(batches[:1], make([]byte, MaxBytes)) },
		"partition twice": func(req Request, batches [][]byte) [][]byte { req.Parts[1] = req.Parts[0]; return batches },
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, []time.Duration{0, 0}, func(t *testing.T, l *Leader, node *fakeNode) {
				req, batches := requestFor(2)
				resp := l.Produce(t.Context(), req, damage(req, batches), allowAll)
				require.Equal(t, map[int]partition.Code{0: partition.Malformed, 1: partition.Malformed}, codesOf(resp))
				require.Zero(t, node.appends.Load())
			})
		})
	}
}

// A stalledNode acknowledges nothing.
type stalledNode struct {
	buffers bool
	appends atomic.Int64
}

func (n *stalledNode) TryProduce(partition.ProduceRequest, log.Batch, func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code) {
	if n.buffers {
		n.appends.Add(1)
		wait = func(context.Context) partition.Code { return partition.TimedOut }
	}
	return resp, wait
}

func (n *stalledNode) Produce(ctx context.Context, _ partition.ProduceRequest, _ log.Batch) partition.ProduceResponse {
	n.appends.Add(1)
	<-ctx.Done()
	return partition.ProduceResponse{Code: partition.TimedOut}
}

func TestFloodOfStalledPartsStaysWithinBudget(t *testing.T) {
	sample.Heavy(t)
	for buffers, limit := range map[bool]int{true: maxBudgetBytes / partBytes, false: maxBudgetBytes / workerBytes} {
		synctest.Test(t, func(t *testing.T) {
			const requests = 2 * maxBudgetBytes / partBytes / MaxParts
			node := &stalledNode{buffers: buffers}
			l := NewLeader(node, processMemory)
			var notAttempted atomic.Int64
			var clients sync.WaitGroup
			for range requests {
				clients.Go(func() {
					req, batches := requestFor(MaxParts)
					for _, result := range l.Produce(t.Context(), req, batches, allowAll).Results {
						if result.Code == partition.NotAttempted {
							notAttempted.Add(1)
						}
					}
				})
				synctest.Wait()
			}
			clients.Wait()
			require.InEpsilon(t, limit*15/16, node.appends.Load(), 1.0/14)
			require.EqualValues(t, requests*MaxParts, node.appends.Load()+notAttempted.Load())

			synctest.Sleep(timeout)
			require.Zero(t, l.usedBytes.Load())
		})
	}
}
