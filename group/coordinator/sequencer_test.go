package coordinator

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A fakeHost records its calls as events. Its offsets count batches, so "reply 7 after 2" waits for
// the batch of "append 2" or "barrier 2".
type fakeHost struct {
	t         *testing.T
	events    []string
	batches   [][]log.Record
	responses map[uint64]any
	markers   txn.Markers // the latest
	capacity  int         // in batches
	err       error       // of an append beyond the capacity
}

func newFakeHost(t *testing.T) (*fakeHost, *Sequencer) {
	h := &fakeHost{t: t, responses: map[uint64]any{}, capacity: math.MaxInt, err: partition.DiskFull}
	return h, NewSequencer(h)
}

func (h *fakeHost) Append(records []log.Record) (log.Offset, error) {
	if len(h.batches) >= h.capacity {
		return 0, fmt.Errorf("append: %w", h.err)
	}
	h.batches = append(h.batches, records)
	if records[0].Key == nil {
		h.record("barrier %d", len(h.batches))
	} else {
		h.record("append %d", len(h.batches))
	}
	return log.Offset(len(h.batches)), nil
}

func (h *fakeHost) Reply(end log.Offset, token uint64, response any) {
	h.responses[token] = response
	h.record("reply %d after %d", token, end)
}

func (h *fakeHost) SendMarkers(end log.Offset, name string, m txn.Markers) {
	h.markers = m
	h.record("markers of %s after %d", name, end)
}

func (h *fakeHost) BarrierRecord() log.Record { return log.Record{} }
func (h *fakeHost) AppendStalled(error)       { h.record("stalled") }
func (h *fakeHost) AppendFailed(error)        { h.record("failed") }

func (h *fakeHost) record(format string, args ...any) {
	h.events = append(h.events, fmt.Sprintf(format, args...))
}

// expect checks all events since the previous call.
func (h *fakeHost) expect(events ...string) {
	h.t.Helper()
	require.Equal(h.t, events, h.events)
	h.events = nil
}

func batch(key string) []log.Record { return []log.Record{{Key: []byte(key)}} }

func TestSequencerMakesOutputWaitForEarlierRecords(t *testing.T) {
	h, s := newFakeHost(t)
	s.Append(nil)
	s.Reply(1, nil)
	h.expect("reply 1 after 0")

	s.Append(batch("a"))
	s.Reply(2, nil)
	s.sendMarkers("t", txn.Markers{})
	s.ReplyAtOnce(3, nil)
	h.expect("append 1", "reply 2 after 1", "markers of t after 1", "reply 3 after 0")

	s.barrier()
	s.Reply(4, nil)
	h.expect("barrier 2", "reply 4 after 2")
}

func TestSequencerKeepsOrderAcrossTransientErrors(t *testing.T) {
	for _, code := range []partition.Code{partition.DiskFull, partition.NotEnoughReplicas} {
		h, s := newFakeHost(t)
		h.capacity, h.err = 0, code
		s.Append(batch("a"))
		s.Reply(1, nil)
		s.ReplyAtOnce(2, nil)
		s.Retry()
		h.expect("stalled", "reply 2 after 0")

		h.capacity = 1
		s.Append(batch("b")) // must not overtake
		s.barrier()          // needs no record of its own
		s.sendMarkers("t", txn.Markers{})
		h.expect()
		s.Retry()
		h.expect("append 1", "stalled")
		require.True(t, s.Stalled())

		h.capacity = 2
		s.Retry()
		h.expect("append 2", "reply 1 after 2", "markers of t after 2")
		require.Equal(t, [][]log.Record{batch("a"), batch("b")}, h.batches)
		require.False(t, s.Stalled())
		s.Retry()
		h.expect()
	}
}

func TestSequencerIsSilentAfterFailedAppend(t *testing.T) {
	h, s := newFakeHost(t)
	h.capacity, h.err = 0, errors.New("outcome unknown")
	s.Append(batch("a"))
	h.expect("failed")

	h.capacity = 10
	s.Append(batch("b"))
	s.barrier()
	s.Reply(1, nil)
	s.ReplyAtOnce(2, nil)
	s.sendMarkers("t", txn.Markers{})
	s.Retry()
	h.expect()
}

func TestSequencerDiscardsBacklogAfterFailedRetry(t *testing.T) {
	h, s := newFakeHost(t)
	h.capacity = 0
	s.Append(batch("a"))
	s.Append(batch("b"))
	s.Reply(1, nil)
	h.capacity, h.err = 1, partition.NotLeader
	s.Retry()
	h.expect("stalled", "append 1", "failed")

	h.capacity = 10
	s.Retry()
	h.expect()
}

func TestSequencerLimitsItsBacklog(t *testing.T) {
	h, s := newFakeHost(t)
	h.capacity = 0
	for range maxBacklog {
		s.Append(batch("a"))
	}
	s.Retry()
	h.expect("stalled")
	s.Append(batch("a"))
	s.Retry()
	h.expect("failed")
}

// discardingHost accepts everything, and allocates nothing.
type discardingHost struct{ Host }

func (discardingHost) Append([]log.Record) (log.Offset, error)     { return 1, nil }
func (discardingHost) Reply(log.Offset, uint64, any)               {}
func (discardingHost) SendMarkers(log.Offset, string, txn.Markers) {}

func TestSequencerDoesNotAllocateWithoutBacklog(t *testing.T) {
	s, records := NewSequencer(discardingHost{}), batch("a")
	require.Zero(t, testing.AllocsPerRun(100, func() {
		s.Append(records)
		s.Reply(1, nil)
		s.sendMarkers("t", txn.Markers{})
	}))
}
