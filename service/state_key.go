package service

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// refuseOtherKey wraps a handler with state, so that a record does not fit if its key is not the declared one.
// The state follows the record's key, by which the sender has partitioned and ordered the records.
func refuseOtherKey[T, S any](keyOf func(T) string, fn func(context.Context, T, *S) error) func(context.Context, T, *S) error {
	if keyOf == nil || fn == nil {
		return fn
	}
	return func(ctx context.Context, value T, state *S) error {
		if err := checkDeclaredKey(ctx, func() string { return keyOf(value) }); err != nil {
			return err
		}
		return fn(ctx, value, state)
	}
}

func checkDeclaredKey(ctx context.Context, declaredKey func() string) error {
	rec, _ := handle.Current(ctx)
	if rec.Value == nil {
		return nil
	}
	var declared string
	_ = callback.Run("Topic.Key", func() { declared = declaredKey() }) // it may expect fields that only a sender has
	if declared == "" || declared == string(rec.Key) {
		return nil
	}
	return &samsa.DecodeError{
		Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset,
		Err: fmt.Errorf("%w: it has %.100q, and the declared Key gives %.100q; declare the sender's Key or none, or use a process",
			keystate.ErrOtherKey, rec.Key, declared),
	}
}
