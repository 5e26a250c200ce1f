package keystate

import "context"

// ChangeKey is the context key of the value that implements [HasChanged] for a handler with state.
type ChangeKey struct{}

// HasChanged reports whether the attempt of ctx has changed or deleted its key's value. It decodes
// the stored value, and must not overlap with the handler's function.
func HasChanged(ctx context.Context) bool {
	call, ok := ctx.Value(ChangeKey{}).(interface{ HasChanged() bool })
	return ok && call.HasChanged()
}
