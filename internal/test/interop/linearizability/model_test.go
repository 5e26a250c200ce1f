package linearizability

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
)

// operation is the input of a call on one partition: either an append of a value or a read at an
// offset.
type operation struct {
	partition int
	isRead    bool
	value     int // value to append; unique per append
	offset    int // offset to read
}

// appendOutcome is the result of an append, as the producer reported it.
type appendOutcome int

const (
	outcomeAcked appendOutcome = iota
	outcomeFailed
	outcomeUnknown
)

// operationResult is the output of an operation. Reads that return no record are left out of the
// history, because the record may not have existed yet.
type operationResult struct {
	outcome appendOutcome // appends only; an unknown append takes effect at any later time, or never
	offset  int           // offset of an acknowledged append
	value   int           // value returned by a read
}

func (o operation) describe(r operationResult) string {
	switch {
	case o.isRead:
		return fmt.Sprintf("read %d@%d: %d", o.partition, o.offset, r.value)
	case r.outcome == outcomeAcked:
		return fmt.Sprintf("append %d to %d: at %d", o.value, o.partition, r.offset)
	case r.outcome == outcomeFailed:
		return fmt.Sprintf("append %d to %d: failed", o.value, o.partition)
	}
	return fmt.Sprintf("append %d to %d: unknown", o.value, o.partition)
}

// partitionLogModel specifies a partition as an append-only list of values. An append adds its
// value at the end and returns that offset. It takes effect when it is committed, and is visible to
// readers from then on.
var partitionLogModel = porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		var all [][]porcupine.Operation
		for _, op := range history {
			p := op.Input.(operation).partition
			for len(all) <= p {
				all = append(all, nil)
			}
			all[p] = append(all[p], op)
		}
		return all
	},
	Init: func() []any { return []any{[]int(nil)} },
	Step: func(state, input, output any) []any {
		s, in, out := state.([]int), input.(operation), output.(operationResult)
		appended := func() any { return append(slices.Clip(s), in.value) }
		switch {
		case in.isRead && in.offset < len(s) && s[in.offset] == out.value:
			return []any{s}
		case in.isRead:
			return nil
		case out.outcome == outcomeFailed:
			return []any{s}
		case out.outcome == outcomeUnknown:
			return []any{s, appended()}
		case out.offset == len(s):
			return []any{appended()}
		}
		return nil
	},
	Equal: func(a, b any) bool { return slices.Equal(a.([]int), b.([]int)) },
	DescribeOperation: func(input, output any) string {
		return input.(operation).describe(output.(operationResult))
	},
}

// checkTimeout limits the search. A history whose check times out is not reported as a violation.
const checkTimeout = 30 * time.Second

func checkHistory(history []porcupine.Operation) porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(partitionLogModel.ToModel(), history, checkTimeout)
}

// timedOp is an operation with its result and its call and return times.
type timedOp struct {
	operation
	operationResult
	callTime, returnTime int64
}

func appendOp(value int, r operationResult, from, to int64) timedOp {
	return timedOp{operation{value: value}, r, from, to}
}

func readOp(offset, value int, from, to int64) timedOp {
	return timedOp{operation{isRead: true, offset: offset}, operationResult{value: value}, from, to}
}

func ackedAt(offset int) operationResult { return operationResult{offset: offset} }

const neverReturns = int64(1) << 60

var modelCases = []struct {
	name         string
	linearizable bool
	ops          []timedOp
}{
	{"appended and read", true, []timedOp{appendOp(1, ackedAt(0), 0, 1), readOp(0, 1, 2, 3)}},
	{"read before it is acknowledged", true, []timedOp{appendOp(1, ackedAt(0), 0, 9), readOp(0, 1, 2, 3)}},
	{"concurrent appends take effect in offset order", true, []timedOp{appendOp(1, ackedAt(1), 0, 9), appendOp(2, ackedAt(0), 0, 9)}},
	{"an unknown append takes effect late", true, []timedOp{appendOp(1, operationResult{outcome: outcomeUnknown}, 0, neverReturns), appendOp(2, ackedAt(0), 2, 3), readOp(1, 1, 4, 5)}},
	{"an unknown append never takes effect", true, []timedOp{appendOp(1, operationResult{outcome: outcomeUnknown}, 0, neverReturns), appendOp(2, ackedAt(0), 2, 3), appendOp(3, ackedAt(1), 4, 5)}},
	{"two partitions", true, []timedOp{appendOp(1, ackedAt(0), 0, 1), {operation{partition: 1, value: 2}, ackedAt(0), 2, 3}}},

	{"read before it is appended", false, []timedOp{readOp(0, 1, 0, 1), appendOp(1, ackedAt(0), 2, 3)}},
	{"a read returns the wrong value", false, []timedOp{appendOp(1, ackedAt(0), 0, 1), appendOp(2, ackedAt(1), 2, 3), readOp(0, 2, 4, 5)}},
	{"sequential appends have reversed offsets", false, []timedOp{appendOp(1, ackedAt(1), 0, 1), appendOp(2, ackedAt(0), 2, 3)}},
	{"two appends share an offset", false, []timedOp{appendOp(1, ackedAt(0), 0, 1), appendOp(2, ackedAt(0), 2, 3)}},
	{"an offset is skipped", false, []timedOp{appendOp(1, ackedAt(1), 0, 1)}},
	{"a failed append is read", false, []timedOp{appendOp(1, operationResult{outcome: outcomeFailed}, 0, 1), readOp(0, 1, 2, 3)}},
	{"an unknown append takes effect before it is sent", false, []timedOp{readOp(0, 1, 0, 1), appendOp(1, operationResult{outcome: outcomeUnknown}, 2, neverReturns)}},
	{"an unknown append is stored twice", false, []timedOp{appendOp(1, operationResult{outcome: outcomeUnknown}, 0, neverReturns), readOp(0, 1, 2, 3), readOp(1, 1, 2, 3)}},
	{"an acknowledged append is overwritten", false, []timedOp{
		appendOp(1, ackedAt(0), 0, 1), appendOp(2, operationResult{outcome: outcomeUnknown}, 0, neverReturns), readOp(0, 2, 2, 3),
	}},
}

func TestModelAcceptsOnlyLinearizableHistories(t *testing.T) {
	for _, h := range modelCases {
		t.Run(h.name, func(t *testing.T) {
			var ops []porcupine.Operation
			for i, s := range h.ops {
				ops = append(ops, porcupine.Operation{ClientId: i, Input: s.operation, Call: s.callTime, Output: s.operationResult, Return: s.returnTime})
			}
			want := porcupine.Illegal
			if h.linearizable {
				want = porcupine.Ok
			}
			require.Equal(t, want, checkHistory(ops))
		})
	}
}
