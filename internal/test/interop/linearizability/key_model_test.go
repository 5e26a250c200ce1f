package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// An event is a record of a key.
type event struct {
	offset samsa.Offset
	value  string
}

// A keyOutcome is the result of a call on one key. Other failures have no effect, and are not recorded.
type keyOutcome string

const (
	keyRead       keyOutcome = "read"
	keyStored     keyOutcome = "stored"
	keyConflict   keyOutcome = "conflict"
	keyOutOfRange keyOutcome = "out of range"
	keyUnknown    keyOutcome = "unknown"
)

// unreported is the offset of an event whose writer has not learned it.
const unreported = samsa.Offset(-1)

// A keyOperation is a call on one key, with its result. Each record of a transaction is an
// operation that lasts as long as the transaction, because other writers may come between them.
type keyOperation struct {
	outcome       keyOutcome
	isConditional bool
	last          samsa.Offset // the condition, or the offset before the start of a read
	events        []event      // sent or read
	call, end     int64
}

// keyModel specifies a key as an append-only list. Every state must be a prefix of the list that
// the final scan has found, so the model stores only its length.
func keyModel(scanned []event) porcupine.Model {
	step := func(state, input, _ any) (bool, any) {
		n, op := state.(int), input.(keyOperation)
		seen, exists := slices.BinarySearchFunc(scanned[:n], op.last, func(e event, offset samsa.Offset) int {
			return cmp.Compare(e.offset, offset)
		})
		if exists {
			seen++
		}
		isValid := exists || op.last == -1
		switch op.outcome {
		case keyRead:
			return slices.Equal(op.events, scanned[seen:n]), n
		case keyConflict:
			return isValid && seen < n, n
		case keyOutOfRange:
			return !isValid, n
		default:
			isUnchanged := isValid && seen == n
			end := min(n+len(op.events), len(scanned))
			return (isUnchanged || !op.isConditional) && slices.Equal(op.events, scanned[n:end]), end
		}
	}
	return porcupine.Model{Init: func() any { return 0 }, Step: step}
}

// resolveWrites fills in the unreported offsets from the scan. It drops a write with an unknown
// outcome if its records are missing, or belong to an acknowledged or earlier rival.
func resolveWrites(ops []keyOperation, scanned []event) (resolved []keyOperation) {
	offsets := make(map[string]samsa.Offset)
	for _, e := range scanned {
		offsets[e.value] = e.offset
	}
	claimed := make(map[string]bool)
	for _, op := range ops {
		if op.outcome == keyStored {
			claimed[op.events[0].value] = true
		}
	}
	byCall := func(a, b keyOperation) int { return cmp.Compare(a.call, b.call) }
	for _, op := range slices.SortedFunc(slices.Values(ops), byCall) {
		if op.outcome == keyUnknown {
			first := op.events[0].value
			if _, isStored := offsets[first]; !isStored || claimed[first] {
				continue
			}
			claimed[first] = true
			op.end = neverReturns
		}
		op.events = slices.Clone(op.events)
		for i, e := range op.events {
			if offset, isStored := offsets[e.value]; isStored && e.offset == unreported {
				op.events[i].offset = offset
			}
		}
		resolved = append(resolved, op)
	}
	return resolved
}

// checkKey fails unless the operations of a key, followed by the scan, are linearizable. The search
// needs no timeout, because each write fits in only one position.
func checkKey(ops []keyOperation, scanned []event) error {
	scan := keyOperation{outcome: keyRead, last: -1, events: scanned, call: neverReturns - 2, end: neverReturns - 1}
	ops = append(resolveWrites(ops, scanned), scan)
	var history []porcupine.Operation
	for _, op := range ops {
		history = append(history, porcupine.Operation{Input: op, Call: op.call, Return: op.end})
	}
	if porcupine.CheckOperations(keyModel(scanned), history) {
		return nil
	}
	_, info := porcupine.CheckOperationsVerbose(keyModel(scanned), history, 0)
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	culprit := scan
	for i, op := range ops {
		if op.end < culprit.end && !slices.Contains(longest, i) {
			culprit = op
		}
	}
	return fmt.Errorf("no order explains %+v\nscan: %v", culprit, scanned)
}

func TestKeyModelAcceptsOnlyLinearizableHistories(t *testing.T) {
	a, b := event{3, "a"}, event{7, "b"}
	sendIf := func(outcome keyOutcome, last samsa.Offset, e event) keyOperation {
		return keyOperation{outcome: outcome, isConditional: true, last: last, events: []event{e}}
	}
	read := func(last samsa.Offset, events ...event) keyOperation {
		return keyOperation{outcome: keyRead, last: last, events: events}
	}
	first, second := sendIf(keyStored, -1, a), sendIf(keyStored, 3, b)
	unknown := sendIf(keyUnknown, 3, event{unreported, "b"})
	check := func(ops ...keyOperation) error {
		for i := range ops {
			ops[i].call = int64(2 * i)
			ops[i].end = int64(2*i + 1)
		}
		return checkKey(ops, []event{a, b})
	}
	require.NoError(t, check(read(-1), first, sendIf(keyConflict, -1, a), second, read(4, b)))
	require.NoError(t, check(first, unknown, read(-1, a), read(-1, a, b)))
	require.NoError(t, check(first, unknown, second, sendIf(keyOutOfRange, 4, b)))

	require.Error(t, check(first, second, read(-1, a)), "a stale read")
	require.Error(t, check(first, second, second), "two rivals succeed")
	require.Error(t, check(first, sendIf(keyStored, -1, b)), "a missed conflict")
	require.Error(t, check(first, sendIf(keyConflict, 3, b)), "a conflict with the call's own write")
	require.Error(t, check(first, sendIf(keyConflict, 3, b), second), "a conflict without a later record")
	require.Error(t, check(first, sendIf(keyOutOfRange, 3, b), second), "a valid offset is out of range")
	require.Error(t, check(first, read(-1, a, b), unknown), "a read precedes its write")
}
