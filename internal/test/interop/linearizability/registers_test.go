package linearizability

import (
	"maps"
	"slices"
	"sync"

	"github.com/anishathalye/porcupine"
)

// A registerHistory records the operations on named registers, which start at 0. It is safe for concurrent use.
type registerHistory struct {
	mu         sync.Mutex // guards the fields below
	clock      int64      // logical, because many events share the same fake time
	operations map[string][]porcupine.Operation
}

// A registerOperation is a write or a read, with its value.
type registerOperation struct {
	isWrite bool
	value   int
}

var registerModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		op := input.(registerOperation)
		return op.isWrite || op.value == state, op.value
	},
}

func (h *registerHistory) tick() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	return h.clock
}

func (h *registerHistory) add(register string, op porcupine.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.operations == nil {
		h.operations = make(map[string][]porcupine.Operation)
	}
	h.operations[register] = append(h.operations[register], op)
}

// write records a call of do, and returns its result. If that is false, the write may take effect at any later time.
func (h *registerHistory) write(register string, value int, do func() bool) bool {
	op := porcupine.Operation{Input: registerOperation{isWrite: true, value: value}, Call: h.tick(), Return: neverReturns}
	succeeded := do()
	if succeeded {
		op.Return = h.tick()
	}
	h.add(register, op)
	return succeeded
}

// read records a call of do, unless it fails.
func (h *registerHistory) read(register string, do func() (value int, ok bool)) {
	call := h.tick()
	if value, ok := do(); ok {
		h.addRead(register, call, value)
	}
}

// addRead records a read that began at the tick call, and returns now.
func (h *registerHistory) addRead(register string, call int64, value int) {
	h.add(register, porcupine.Operation{Input: registerOperation{value: value}, Call: call, Return: h.tick()})
}

// violations returns the registers whose operations are not linearizable. Recording must have ended.
func (h *registerHistory) violations() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.operations)), func(register string) bool {
		return porcupine.CheckOperationsTimeout(registerModel, h.operations[register], checkTimeout) != porcupine.Illegal
	})
}

// valuesRead returns the number of different values that reads of a register have returned.
func (h *registerHistory) valuesRead(register string) int {
	values := make(map[int]bool)
	for _, op := range h.operations[register] {
		if in := op.Input.(registerOperation); !in.isWrite {
			values[in.value] = true
		}
	}
	return len(values)
}
