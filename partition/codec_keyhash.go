package partition

import "github.com/samsalog/samsa/transport/wire"

// The original encoding of a topic configuration has no KeyHash. To stay compatible with earlier
// releases, the hash is written as a prefix in separate record types, and after all topics in an
// image. The default, XXHash64, is never written there.

// encodeRecordTypeAndKeyHash starts a record. It writes the type plain if h is XXHash64, and
// otherwise the type hashed followed by h.
func encodeRecordTypeAndKeyHash(w *wire.Writer, h KeyHash, plain, hashed uint8) {
	if h == XXHash64 {
		w.Uint8(plain)
		return
	}
	w.Uint8(hashed)
	w.Uint8(uint8(h))
}

// readKeyHash sets the hash for the configurations that follow. It decodes the hash if present is
// true, and uses XXHash64 otherwise.
func (d *decoder) readKeyHash(present bool) {
	if d.keyHash = XXHash64; !present {
		return
	}
	d.keyHash = KeyHash(d.Uint8())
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
		if t.Config.KeyHash != XXHash64 {
			w.Int32(int32(i))
			w.Uint8(uint8(t.Config.KeyHash))
		}
	}
}

// decodeTopicKeyHashes is the inverse of encodeTopicKeyHashes. It accepts unknown hashes, which an
// older client may receive from a newer broker; see [KeyHash.Check].
func decodeTopicKeyHashes(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		i, h := r.Int32(), KeyHash(r.Uint8())
		if i >= 0 && int(i) < len(topics) {
			topics[i].Config.KeyHash = h
		}
	}
}
