package partition

import (
	"math"

	"github.com/samsalog/samsa/internal/base/wire"
)

// The original encoding of a topic configuration has no KeyHash. To stay compatible with earlier
// releases, the hash is written as a prefix in separate record types, and after all topics in an
// image. XXHash64 is never written there.

// wireValue returns the byte that stands for h in every format. That of XXHash64 is 0.
func (h KeyHash) wireValue() uint8 {
	if h == XXHash64 {
		return 0
	}
	return uint8(h)
}

// decodeKeyHash is the inverse of wireValue. It accepts unknown hashes; see [KeyHash.Check].
func decodeKeyHash(r *wire.Reader) KeyHash {
	switch h := KeyHash(r.Uint8()); h {
	case 0:
		return XXHash64
	case XXHash64: // no release writes this byte
		return math.MaxUint8
	default:
		return h
	}
}

// encodeRecordTypeAndKeyHash starts a record. It writes the type plain if h is XXHash64, and
// otherwise the type hashed followed by h.
func encodeRecordTypeAndKeyHash(w *wire.Writer, h KeyHash, plain, hashed uint8) {
	if h.wireValue() == 0 {
		w.Uint8(plain)
		return
	}
	w.Uint8(hashed)
	w.Uint8(h.wireValue())
}

// readKeyHash sets the hash for the configurations that follow. It decodes the hash if present is
// true, and uses XXHash64 otherwise.
func (d *decoder) readKeyHash(present bool) {
	if d.keyHash = XXHash64; !present {
		return
	}
	d.keyHash = decodeKeyHash(&d.Reader)
	if err := d.keyHash.Check(); err != nil && !d.failed() {
		d.err = err
	}
	if d.keyHash == XXHash64 {
		d.failMalformedf("%v is written for a topic", d.keyHash)
	}
}

// encodeTopicKeyHashes writes the index (int32) and the hash of each topic that does not use
// XXHash64.
func encodeTopicKeyHashes(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if value := t.Config.KeyHash.wireValue(); value != 0 {
			w.Int32(int32(i))
			w.Uint8(value)
		}
	}
}

// decodeTopicKeyHashes is the inverse of encodeTopicKeyHashes. It accepts unknown hashes, which an
// older client may receive from a newer broker; see [KeyHash.Check].
func decodeTopicKeyHashes(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		i, h := r.Int32(), decodeKeyHash(r)
		if i >= 0 && int(i) < len(topics) {
			topics[i].Config.KeyHash = h
		}
	}
}
