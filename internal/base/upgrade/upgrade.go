// Package upgrade has the rules by which an upgraded cluster raises its metadata level, which ends the
// possibility of a rollback. It does no I/O and reads no clock.
//
// A level above [LastQuickLevel] is raised only once every broker has supported it for [Delay], or by a
// [FinalizeRequest]. Code that needs such a level must therefore check the cluster's level, and either
// use its old path or fail with Unsupported.
package upgrade

import (
	"time"

	"github.com/samsalog/samsa/transport/wire"
)

const (
	// LastQuickLevel is the highest level that rises after ten minutes, or as soon as a request needs it.
	// Released programs rely on that, so it never changes.
	LastQuickLevel = 10

	// Delay is how long a later level leaves for a rollback.
	Delay = 7 * 24 * time.Hour
)

// Remedy ends the error of a feature whose metadata level the cluster has not reached.
const Remedy = `upgrade all brokers, and wait a week or run "samsa upgrade finalize"`

// A FinalizeRequest asks the controller to raise the metadata level to the highest one that a broker
// supports.
type FinalizeRequest struct {
	Seen int64 // as in the other admin requests
}

// Encode appends m to a message.
func (m *FinalizeRequest) Encode(w *wire.Writer) { w.Int64(m.Seen) }

// DecodeFinalizeRequest is the inverse of Encode.
func DecodeFinalizeRequest(b []byte) (FinalizeRequest, error) {
	r := wire.NewReader(b)
	m := FinalizeRequest{Seen: r.Int64()}
	return m, r.Rest(nil)
}
