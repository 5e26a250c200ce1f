package jsoncodec

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
)

// A Warning says why the values of a type do not read back as they were written. It is safe for
// concurrent use.
type Warning struct {
	typ     reflect.Type
	problem string

	logged     atomic.Bool // to any logger
	recipients sync.Map    // has each recipient that got the warning as a key
}

type recipient struct {
	client context.Context
	logger *slog.Logger
}

// An encoderID identifies the results of [Encoder] for one type. A samsa.TypedTopic has no other
// field that distinguishes this codec from one of the application, which may handle any type.
type encoderID struct {
	signature reflect.Type
	code      uintptr
}

func idOf(encode any) encoderID {
	return encoderID{reflect.TypeOf(encode), reflect.ValueOf(encode).Pointer()}
}

var (
	warningsByType    sync.Map    // of *Warning, which is nil for most types
	warningsByEncoder sync.Map    // of *Warning, by encoderID
	hasWarnings       atomic.Bool // spares most programs the lookup in warningsByEncoder
)

// Encoder returns [Marshal] for the values of a topic. If T has a [Warning] that no caller has logged
// by the first value, the result logs it to the default logger.
func Encoder[T any](topic string) func(T) ([]byte, error) {
	w := warningOfType(reflect.TypeFor[T]())
	if w == nil {
		return func(v T) ([]byte, error) { return Marshal(v) }
	}
	encode := func(v T) ([]byte, error) {
		if !w.logged.Swap(true) {
			w.log(slog.Default(), topic)
		}
		return Marshal(v)
	}
	warningsByEncoder.Store(idOf(encode), w)
	hasWarnings.Store(true)
	return encode
}

func warningOfType(t reflect.Type) (w *Warning) {
	cached, ok := warningsByType.Load(t)
	if !ok {
		if problems := predictRoundTrip(t).problems; len(problems) > 0 {
			w = &Warning{typ: t, problem: strings.Join(problems, "; ")}
		}
		cached, _ = warningsByType.LoadOrStore(t, w)
	}
	w, _ = cached.(*Warning)
	return w
}

// WarningOf returns the warning for T, or nil if it has none or encode is not a result of [Encoder].
func WarningOf[T any](encode func(T) ([]byte, error)) *Warning {
	if !hasWarnings.Load() {
		return nil
	}
	found, _ := warningsByEncoder.Load(idOf(encode))
	w, _ := found.(*Warning)
	return w
}

// LogOnce logs the warning once per client and logger. client is the context that ends when the
// client is closed.
func (w *Warning) LogOnce(client context.Context, logger *slog.Logger, topic string) {
	key := recipient{client, logger}
	if _, repeated := w.recipients.Load(key); repeated || client.Err() != nil {
		return
	}
	w.logged.Store(true)
	if _, repeated := w.recipients.LoadOrStore(key, nil); !repeated {
		context.AfterFunc(client, func() { w.recipients.Delete(key) })
		w.log(logger, topic)
	}
}

func (w *Warning) log(logger *slog.Logger, topic string) {
	logger.Warn("type does not read back from JSON as it was written",
		"topic", topic, "type", w.typ.String(), "problem", w.problem,
		"remedy", `use exported fields of concrete types, add MarshalJSON and UnmarshalJSON, or tag the field json:"-"`)
}
