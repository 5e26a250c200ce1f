package handle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/jsoncodec"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// maxDroppedFields bounds the memory and the log if a codec uses data as the names of fields.
const maxDroppedFields = 100

// A stateCodec converts the values of a state for the calls of one RunState. Its values are pointers to the
// state's type, so that a program compiles it only once. It is safe for concurrent use.
type stateCodec struct {
	samsa.TypedTopic[any]
	typ       reflect.Type
	readsBack bool // each new value is decoded before it is stored

	mu            sync.Mutex
	droppedFields map[string]bool // those that have been logged
}

// withState decodes the value for each call, so that a failed one leaves no trace in maps or slices.
func withState[T, S any](state samsa.TypedTopic[S], fn func(context.Context, T, *S) error) func(context.Context, T) error {
	codec := newStateCodec(reflect.TypeFor[S](), samsa.TypedTopic[any]{
		Name: state.Name, ContentType: state.ContentType, Merge: state.Merge,
		Encode: func(value any) ([]byte, error) {
			typed, _ := value.(*S)
			return state.Encode(*typed)
		},
		Decode: func(b []byte) (any, error) {
			value, err := state.Decode(b)
			return &value, err
		},
	})
	return func(ctx context.Context, in T) error {
		return codec.callHandler(ctx, func(value any) error {
			typed, _ := value.(*S)
			return fn(ctx, in, typed)
		})
	}
}

func newStateCodec(typ reflect.Type, state samsa.TypedTopic[any]) *stateCodec {
	mayBeJSON := state.ContentType == "" || strings.Contains(state.ContentType, "json")
	return &stateCodec{
		TypedTopic:    state,
		typ:           typ,
		readsBack:     mayBeJSON && jsoncodec.MayBeUnreadable(typ),
		droppedFields: make(map[string]bool),
	}
}

// callHandler passes fn the value of the call that ctx belongs to, and writes the result.
func (c *stateCodec) callHandler(ctx context.Context, fn func(value any) error) error {
	call, _ := ctx.Value(stateCallKey{}).(*stateCall)
	stored := call.record
	value, before, err := c.load(stored)
	if err != nil {
		return fmt.Errorf("state of key %.100q: %w; deploy a codec that reads it, or stop the handlers and overwrite it", call.key, err)
	}
	call.value = value
	call.codec = c
	call.shared.Stored, call.shared.Timers = stored.Value != nil, keystate.TimersOf(&stored)
	if original := call.record.Value; !bytes.Equal(original, before) {
		call.shared.HasUnknown = func() bool { return len(jsoncodec.Dropped(c.typ, original, before, before)) > 0 }
	}
	if err := fn(value); err != nil {
		return err
	}
	if call.shared.Deleted.Load() || stored.Value == nil && call.shared.Timers == nil && reflect.ValueOf(value).Elem().IsZero() {
		return call.update(nil, nil)
	}
	return c.write(call, before, value)
}

// load returns a new copy of a stored value, and the result of reencode for it.
func (c *stateCodec) load(stored samsa.Record) (value any, encoded []byte, err error) {
	original := stored.Value
	if original == nil {
		return reflect.New(c.typ).Interface(), nil, nil
	}
	stored.Value = bytes.Clone(original) // the decoded value may point into it
	m, err := c.Message(stored)
	if err != nil {
		return nil, nil, err
	}
	return m.Value, c.reencode(original, m.Value), nil
}

// differs reports whether value has been modified since it was loaded from stored, even in a field
// that is not encoded.
func (c *stateCodec) differs(stored samsa.Record, value any) bool {
	original, _, err := c.load(stored)
	return err != nil || !reflect.DeepEqual(original, value)
}

// reencode returns this build's encoding of a value that was decoded from stored, or nil if there is none.
func (c *stateCodec) reencode(stored []byte, value any) []byte {
	switch b, err := c.Encode(value); {
	case err != nil: // the call may make the value valid
		return nil
	case bytes.Equal(b, stored):
		return stored
	default:
		return bytes.Clone(b) // it may point into the value, which the call changes
	}
}

// write updates the call's key, unless the value still encodes as before, the result of reencode.
func (c *stateCodec) write(call *stateCall, before []byte, value any) error {
	rec, err := c.Record(nil, value)
	stored := call.record.Value
	switch {
	case err != nil:
		return fmt.Errorf("state of key %.100q: the new value is not stored: %w", call.key, err)
	case before != nil && bytes.Equal(rec.Value, before):
		return call.update(stored, rec.Headers) // only if the timers have changed
	}
	if err := c.checkReadable(rec.Value); err != nil {
		return fmt.Errorf("state of key %.100q: %w", call.key, err)
	}
	if bytes.Equal(stored, before) { // the codec has ignored nothing
		return call.update(rec.Value, rec.Headers)
	}
	dropped := jsoncodec.Dropped
	if merged, ok, err := c.merge(stored, before, rec.Value); err != nil {
		return fmt.Errorf("state of key %.100q: merge with the stored value: %w", call.key, err)
	} else if ok {
		dropped = jsoncodec.DroppedByMerge
		rec.Value = append([]byte{}, merged...) // nil would delete the key
	}
	if err := call.update(rec.Value, rec.Headers); err != nil {
		return err
	}
	for _, field := range dropped(c.typ, stored, before, rec.Value) {
		c.warnOfDroppedField(call, field)
	}
	return nil
}

// merge returns the result of Merge, and whether to use it. The Merge of a JSON codec may not fit the Encode and
// Decode that an application has put into it, and then takes members that they use for unknown ones.
func (c *stateCodec) merge(stored, before, updated []byte) (merged []byte, ok bool, err error) {
	if c.Merge == nil {
		return nil, false, nil
	}
	merged, err = c.Merge(stored, updated)
	if changed, isChanged := errors.AsType[*jsoncodec.ChangedElementError](err); isChanged && before != nil {
		_, ownErr := c.Merge(before, updated)
		if own, _ := errors.AsType[*jsoncodec.ChangedElementError](ownErr); own != nil && *own == *changed { // Encode writes that field
			return nil, false, nil
		}
	}
	return merged, err == nil && c.decodeAlike(merged, updated), err
}

func (c *stateCodec) decodeAlike(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	first, firstErr := c.Decode(a)
	second, secondErr := c.Decode(b)
	return firstErr == nil && secondErr == nil && reflect.DeepEqual(first, second)
}

// checkReadable rejects a value that would fail all later records of its key.
func (c *stateCodec) checkReadable(encoded []byte) error {
	if !c.readsBack {
		return nil
	}
	if _, err := c.Decode(encoded); err != nil {
		return fmt.Errorf("the new value is not stored, because it cannot be decoded: %w; change the value, or type %v",
			err, c.typ)
	}
	return nil
}

func (c *stateCodec) warnOfDroppedField(call *stateCall, field string) {
	c.mu.Lock()
	first := !c.droppedFields[field] && len(c.droppedFields) < maxDroppedFields
	if first {
		c.droppedFields[field] = true
	}
	c.mu.Unlock()
	if cfg := &call.workers.cfg; first {
		cfg.Logger.Warn("update of a state drops a stored field", "group", cfg.Group, "state", c.Name, "field", fmt.Sprintf("%.200s", field),
			"remedy", "unless it was removed on purpose, deploy a build that has the field; service.StructState keeps unknown fields, except in a type with its own JSON methods")
	}
}
