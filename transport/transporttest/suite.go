package transporttest

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/transport"
)

// Addresser is an optional interface for a Transport that accepts only certain addresses, as a TCP
// transport does. The suite gets its addresses from FreeAddr if the Transport implements Addresser,
// and otherwise uses names such as "node-1".
type Addresser interface {
	// FreeAddr returns an unused address, a different one on each call.
	FreeAddr() (transport.Addr, error)
}

// Run checks that a Transport satisfies the contract of [transport.Transport]. It calls open once
// per test case. The open function must return a new Transport with no nodes, and may register
// cleanup functions with t.
//
// A case also fails if goroutines remain after its nodes are closed and those functions have run.
func Run(t *testing.T, open func(t *testing.T) transport.Transport) {
	for _, c := range conformanceCases {
		t.Run(c.name, func(t *testing.T) {
			before := runtime.NumGoroutine()
			t.Cleanup(func() { // registered first, so it runs after the cleanups of open
				if !t.Failed() && !t.Skipped() {
					waitForGoroutinesToExit(t, before)
				}
			})
			runCase(t, open, c.run)
		})
	}
}

// RunInBubble is like [Run], but runs each case in its own [testing/synctest] bubble. Use it only
// if the Transport never blocks in a way that keeps the bubble's clock from advancing, such as on a
// socket, or on a mutex whose holder is waiting.
func RunInBubble(t *testing.T, open func(t *testing.T) transport.Transport) {
	for _, c := range conformanceCases {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runCase(t, open, c.run) })
		})
	}
}

var conformanceCases = []struct {
	name string
	run  func(s *suite)
}{
	{"request and response arrive unchanged", (*suite).testFramesArriveUnchanged},
	{"large or many-element Data arrives intact", (*suite).testLargeDataArrivesIntact},
	{"client-only node has an empty address", (*suite).testClientOnlyNodeHasEmptyAddress},
	{"handler can call its own node and its caller", (*suite).testHandlerCanMakeNestedCalls},
	{"handler error becomes a RemoteError", (*suite).testHandlerErrorBecomesRemoteError},
	{"call to an unused address is refused", (*suite).testCallToUnusedAddressIsRefused},
	{"call to an unused or closed address returns ErrGone", (*suite).testCallWithoutListenerReturnsErrGone},
	{"unknown kind is refused", (*suite).testUnknownMessageKindIsRefused},
	{"PeerOf returns the real caller or none", (*suite).testHandlerSeesRealCallerAddress},
	{"Join rejects an address in use", (*suite).testJoinRejectsAddressInUse},
	{"Join requires both handler and address, or neither", (*suite).testJoinRejectsInvalidArguments},
	{"call canceled before sending is not handled", (*suite).testCallCanceledBeforeSendIsNotHandled},
	{"canceling a call cancels the handler's context", (*suite).testCancelingCallCancelsHandler},
	{"deadline expires while the handler runs", (*suite).testDeadlineExpiresWhileHandlerRuns},
	{"handler's context is canceled after it returns", (*suite).testHandlerContextEndsAfterResponse},
	{"callee closes while its handler runs", (*suite).testClosingCalleeAbortsCall},
	{"caller closes during a call", (*suite).testClosingCallerAbortsCall},
	{"call from a closed node returns ErrClosed", (*suite).testCallAfterCloseReturnsErrClosed},
	{"Close is idempotent and safe for concurrent use", (*suite).testConcurrentCloseIsSafe},
	{"blocked call does not delay other calls", (*suite).testBlockedCallsDoNotBlockOthers},
	{"concurrent callers get their own responses", (*suite).testConcurrentCallersGetOwnResponses},
	{"Close races with calls", (*suite).testCloseDuringCallsIsSafe},
}

// A suite holds the state of one running test case.
type suite struct {
	*testing.T
	transport transport.Transport
	nodes     []transport.Node
	addrCount int
}

func runCase(t *testing.T, open func(t *testing.T) transport.Transport, run func(*suite)) {
	s := &suite{T: t, transport: open(t)}
	defer s.closeAllNodes()
	run(s)
}

func (s *suite) closeAllNodes() {
	for _, n := range s.nodes {
		if err := n.Close(); err != nil {
			s.Errorf("Close: %v", err)
		}
	}
}

// freeAddr returns an unused address.
func (s *suite) freeAddr() transport.Addr {
	s.Helper()
	a, ok := s.transport.(Addresser)
	if !ok {
		s.addrCount++
		return transport.Addr(fmt.Sprintf("node-%d", s.addrCount))
	}
	addr, err := a.FreeAddr()
	if err != nil {
		s.Fatalf("FreeAddr: %v", err)
	}
	return addr
}

// joinNode creates a node that is closed when the case ends.
func (s *suite) joinNode(addr transport.Addr, h transport.Handler) transport.Node {
	s.Helper()
	n, err := s.transport.Join(addr, h)
	if err != nil {
		s.Fatalf("Join(%q): %v", addr, err)
	}
	s.nodes = append(s.nodes, n)
	return n
}

// waitTimeout is how long the suite waits for an expected event. It is generous, to allow for a
// heavily loaded machine.
const waitTimeout = 30 * time.Second

// receiveWithTimeout receives from ch, and fails the test if that takes longer than waitTimeout.
func receiveWithTimeout[T any](s *suite, what string, ch <-chan T) (v T) {
	s.Helper()
	select {
	case v = <-ch:
	case <-time.After(waitTimeout):
		s.Fatalf("waited %v for %s", waitTimeout, what)
	}
	return v
}

// waitForGoroutinesToExit waits until at most before goroutines are running, and fails the test
// with a stack dump if that takes longer than waitTimeout.
func waitForGoroutinesToExit(t *testing.T, before int) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(waitTimeout); runtime.NumGoroutine() > before; <-tick.C {
		if time.Now().After(deadline) {
			stacks := make([]byte, 64<<10)
			t.Fatalf("%d goroutines before, %d after:\n%s",
				before, runtime.NumGoroutine(), stacks[:runtime.Stack(stacks, true)])
		}
	}
}
