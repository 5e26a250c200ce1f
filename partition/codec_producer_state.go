package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// MaxListedProducers limits the length of [InfoResponse].Producers.
const MaxListedProducers = 10_000

const encodedProducerStateSize = 8 + 2 + 4 + 8 + 8

func encodeProducerState(p log.ProducerState, w *wire.Writer) {
	w.Int64(p.ID)
	w.Int16(p.Epoch)
	w.Int32(p.LastSequence)
	w.Int64(p.LastTimestamp)
	w.Int64(int64(p.TransactionFirst))
}

func readProducerStates(r *wire.Reader) []log.ProducerState {
	return wire.List(r, MaxListedProducers, encodedProducerStateSize, func() log.ProducerState {
		return log.ProducerState{ID: r.Int64(), Epoch: r.Int16(), LastSequence: r.Int32(), LastTimestamp: r.Int64(), TransactionFirst: log.Offset(r.Int64())}
	})
}
