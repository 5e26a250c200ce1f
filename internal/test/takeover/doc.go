// Package takeover kills an instance of a service at each moment of its handler's transactions, in virtual time.
// It checks how long records wait meanwhile, and that each takes effect once.
package takeover
