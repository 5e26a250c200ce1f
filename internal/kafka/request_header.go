package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// minHeaderSize is the size of a request header with an empty client ID.
const minHeaderSize = 10

// A requestHeader is the decoded header of a request, with the bytes that follow it.
type requestHeader struct {
	key, version  int16
	correlationID [4]byte // echoed in the response
	clientID      string
	body          []byte
}

var errMalformedHeader = errors.New("request has a damaged header")

// parseHeader decodes the header of a request. b must hold at least minHeaderSize bytes.
func parseHeader(b []byte) (requestHeader, error) {
	h := requestHeader{
		key:           int16(binary.BigEndian.Uint16(b)),
		version:       int16(binary.BigEndian.Uint16(b[2:])),
		correlationID: [4]byte(b[4:8]),
	}
	n := int(int16(binary.BigEndian.Uint16(b[8:])))
	b = b[minHeaderSize:]
	if n > len(b) || n < -1 {
		return h, errMalformedHeader
	}
	if n > 0 {
		h.clientID, b = string(b[:n]), b[n:]
	}
	h.body = b
	return h, nil
}

// decodeBody decodes the request. It returns an error if the API key or version is not supported.
func (h requestHeader) decodeBody() (kmsg.Request, error) {
	version := h.version
	if h.key == int16(kmsg.ApiVersions) && version > maxAPIVersionsVersion {
		req := kmsg.NewPtrApiVersionsRequest() // a newer client, which expects an error response in version 0
		req.Version = version
		return req, nil
	}
	if !isVersionSupported(h.key, version) {
		return nil, fmt.Errorf("request %s of version %d is not offered", kmsg.NameForKey(h.key), version)
	}
	req := kmsg.RequestForKey(h.key)
	req.SetVersion(version)
	body := h.body
	if req.IsFlexible() {
		var err error
		if body, err = skipTaggedFields(body); err != nil {
			return nil, err
		}
	}
	if err := req.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("request %s of version %d: %w", kmsg.NameForKey(h.key), version, err)
	}
	return req, nil
}

// skipTaggedFields returns the bytes after the tagged fields of a flexible header. Kafka defines no
// such fields yet.
func skipTaggedFields(b []byte) ([]byte, error) {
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
			return nil, errMalformedHeader
		}
		b = b[n:]
	}
	if b == nil {
		return nil, errMalformedHeader
	}
	return b, nil
}
