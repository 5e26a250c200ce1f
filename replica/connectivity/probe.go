package connectivity

import (
	"encoding/binary"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// Probes come in pairs. The first is larger than an Ethernet frame. The second is larger than a jumbo frame, and is
// sent only if the first was so fast that it occupies the link for at most a sixth of its timeout. It would
// otherwise delay heartbeats on a narrow link.
const (
	probeBytes       = 2 << 10
	JumboProbeBytes  = 10 << 10
	jumboSpeedMargin = 6 * JumboProbeBytes / probeBytes
)

// paddingField is the number of the padding among the optional fields of a fetch request.
const paddingField = 3

// A Probe is a request that tests one link (N2).
type Probe struct {
	To      partition.BrokerID
	Bytes   int
	Timeout time.Duration

	// MayQueue means that the caller adds the time for which its fetches can occupy a slow link to Timeout. It is
	// false for an unreachable broker, whose recovery must be noticed soon (N4).
	MayQueue bool

	epoch partition.BrokerEpoch
	sent  time.Time
}

// Pad appends the padding to an encoded fetch request without partitions. Every release ignores it.
func (p Probe) Pad(w *wire.Writer) {
	w.Codec().FieldIf(paddingField, true, func() { w.Blob(padding(p.Bytes)) })
}

// Echo returns the data of the response to a fetch request without partitions, which is nil unless the request
// is a probe.
func Echo(request []byte) [][]byte {
	if len(request) < probeBytes {
		return nil
	}
	return [][]byte{padding(min(len(request), JumboProbeBytes))}
}

// padding returns n bytes that a compressing tunnel cannot shrink. They come from an xorshift generator.
func padding(n int) []byte {
	b := make([]byte, 0, n+8)
	for state := uint64(0x9e3779b97f4a7c15); len(b) < n; {
		state ^= state << 13
		state ^= state >> 7
		state ^= state << 17
		b = binary.LittleEndian.AppendUint64(b, state)
	}
	return b[:n]
}
