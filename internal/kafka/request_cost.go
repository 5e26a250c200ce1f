package kafka

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// What a request takes in memory beside its bytes, once it is decoded and answered. A test measures it.
const (
	perByte  = 64      // of a request that does not produce: its smallest parts have 1 to 3 bytes
	perPlace = 1 << 10 // of Produce: a topic, a partition or a tag
	perWrite = 8 << 10 // of Produce: a partition that is written at the same time as others
)

// weight returns how much memory decoding and answering the request take, at most. It returns an error for a Produce
// request with too many parts.
func (h header) weight() (int, error) {
	if h.key != int16(kmsg.Produce) || h.version < firstProduce { // older versions are refused without a look inside
		return perByte * len(h.rest), nil
	}
	n := h.places()
	if n > maxPlaces {
		return 0, fmt.Errorf("request Produce of more than %d topics and partitions", maxPlaces)
	}
	return n*perPlace + min(n, writeTogether)*perWrite, nil
}

// weightOf returns how much memory a decoded fetch and its answer take without the records.
func weightOf(r *kmsg.FetchRequest) int {
	n := len(r.Topics) + len(r.ForgottenTopics)
	for _, t := range r.Topics {
		n += len(t.Partitions)
	}
	return n * perPlace / 2
}

// places returns the number of topics, partitions and tags that a Produce request claims to have, or more than
// maxPlaces. The decoder takes memory for what is claimed, and then finds out what is wrong.
func (h header) places() int {
	w := walker{b: h.rest, flexible: h.version >= 9}
	if w.flexible {
		w.tags() // of the header
	}
	w.skip(w.size(2)) // the transactional id
	w.skip(2 + 4)     // acks and timeout
	for range w.count() {
		w.skip(w.size(2)) // the name
		for range w.count() {
			w.skip(4)
			w.skip(w.size(4)) // the records
			w.tags()
		}
		w.tags()
	}
	w.tags()
	return w.places
}

// A walker counts the parts of a request without decoding it. At the end of the bytes, and at too many parts, it
// finds only zeros.
type walker struct {
	b        []byte
	flexible bool // lengths are varints, and there are tags
	places   int
}

func (w *walker) skip(n int) {
	if n > len(w.b) {
		w.b = nil
		return
	}
	w.b = w.b[n:]
}

func (w *walker) uvarint() int {
	n, size := binary.Uvarint(w.b)
	if size <= 0 || n > 1<<31 {
		w.b = nil
		return 0
	}
	w.b = w.b[size:]
	return int(min(n, 1<<31-1))
}

// size reads a length that has that many bytes in older versions. Null has none.
func (w *walker) size(width int) int {
	if w.flexible {
		return max(w.uvarint(), 1) - 1
	}
	if len(w.b) < width {
		w.b = nil
		return 0
	}
	n := int(int16(binary.BigEndian.Uint16(w.b)))
	if width == 4 {
		n = int(int32(binary.BigEndian.Uint32(w.b)))
	}
	w.b = w.b[width:]
	return max(n, 0)
}

// count reads the length of an array.
func (w *walker) count() int { return w.add(w.size(4)) }

func (w *walker) add(n int) int {
	if n > maxPlaces-w.places {
		w.places, w.b = maxPlaces+1, nil
		return 0
	}
	w.places += n
	return n
}

func (w *walker) tags() {
	if !w.flexible {
		return
	}
	for range w.add(w.uvarint()) {
		w.uvarint()
		w.skip(w.uvarint())
	}
}

// distinct returns the elements whose keys differ. A request may name a topic many times, and each answer may be
// large.
func distinct[T any, K comparable](all []T, key func(T) K) []T {
	seen := make(map[K]bool, len(all))
	var kept []T
	for _, x := range all {
		if k := key(x); !seen[k] {
			seen[k] = true
			kept = append(kept, x)
		}
	}
	return kept
}

func itself(s string) string { return s }
