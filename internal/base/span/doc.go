// Package span (engine internals) pools the cancelable contexts of short, consecutive calls. It is
// unrelated to tracing spans. Applications should not import it.
//
// Most calls come from a few callers that pass the same context every time. Deriving and canceling
// a new context for each call would be too expensive, so derived contexts are reused.
package span
