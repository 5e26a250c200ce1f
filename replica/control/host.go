package control

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Host performs the actions of an [Output]. Its methods are called after the lock that guards the
// controller has been released.
type Host interface {
	// Propose proposes an entry in the given term only, because another controller may have made
	// other decisions before a later term. If the entry will certainly never be applied, the host
	// must deliver [Dropped].
	Propose(term log.Epoch, entry []byte)
	// AskLogEnds sends the request to its broker. The response is delivered as [LogEnds].
	AskLogEnds(req LogEndsRequest)
	// Probe checks whether a broker is still running. If it certainly is not, the host delivers
	// [LinkBroken].
	Probe(b partition.Broker)
	// Report makes an event visible to operators.
	Report(e Event)
}

// Execute sends the replies and has h perform the other actions of the output.
func (o *Output) Execute(h Host) {
	if len(o.Propose) > 0 {
		h.Propose(o.Term, partition.EncodeRecords(o.Propose))
	}
	for _, r := range o.Replies {
		r.To(r.Value)
	}
	for _, a := range o.Ask {
		h.AskLogEnds(a)
	}
	for _, e := range o.Events {
		h.Report(e)
	}
	for _, b := range o.Probe {
		h.Probe(b)
	}
}
