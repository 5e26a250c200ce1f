package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// headerSize is the size of a request's header without a client's name.
const headerSize = 10

// A header stands before each request.
type header struct {
	key, version int16
	number       [4]byte // the answer bears it too
	client       string  // how the client calls itself
	rest         []byte
}

var errHeader = errors.New("request has a damaged header")

// parseHeader reads the header of a request of at least headerSize bytes.
func parseHeader(b []byte) (header, error) {
	h := header{key: int16(binary.BigEndian.Uint16(b)), version: int16(binary.BigEndian.Uint16(b[2:])), number: [4]byte(b[4:8])}
	n := int(int16(binary.BigEndian.Uint16(b[8:])))
	b = b[headerSize:]
	if n > len(b) || n < -1 {
		return h, errHeader
	}
	if n > 0 {
		h.client, b = string(b[:n]), b[n:]
	}
	h.rest = b
	return h, nil
}

// request decodes what follows the header.
func (h header) request() (kmsg.Request, error) {
	version := h.version
	if h.key == int16(kmsg.ApiVersions) && version > offeredHigh(kmsg.ApiVersions) {
		r := kmsg.NewPtrApiVersionsRequest() // of a newer client, which expects an answer in version 0
		r.Version = version
		return r, nil
	}
	if !offered(h.key, version) {
		return nil, fmt.Errorf("request %s of version %d is not offered", kmsg.NameForKey(h.key), version)
	}
	req := kmsg.RequestForKey(h.key)
	req.SetVersion(version)
	rest := h.rest
	if req.IsFlexible() {
		var err error
		if rest, err = skipTags(rest); err != nil {
			return nil, err
		}
	}
	if err := req.ReadFrom(rest); err != nil {
		return nil, fmt.Errorf("request %s of version %d: %w", kmsg.NameForKey(h.key), version, err)
	}
	return req, nil
}

// skipTags returns what follows the optional fields of a header. None of them has a meaning yet.
func skipTags(b []byte) ([]byte, error) {
	next := func() (n uint64) {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			b = nil
			return 0
		}
		b = b[size:]
		return n
	}
	for range min(next(), 1000) {
		next()
		n := next()
		if b == nil || n > uint64(len(b)) {
			return nil, errHeader
		}
		b = b[n:]
	}
	if b == nil {
		return nil, errHeader
	}
	return b, nil
}
