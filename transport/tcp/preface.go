package tcp

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/samsalog/samsa/transport"
)

// A connection starts with a handshake in which each side sends one preface, the dialer first:
//
//	"SMSA", wire version (1 byte), flags (1), body length (2), body, CRC-32C of all preceding bytes (4)
//
// The body is a sequence of fields in increasing order of their numbers. Each has a number (1
// byte), a length (uvarint) and that many bytes. Empty fields are omitted, and readers skip unknown
// fields.
const (
	prefaceMagic        = "SMSA"
	wireVersion         = 1
	maxPrefaceSize      = 4 << 10
	maxRefusalTextBytes = 1 << 10
)

// Numbers of the preface fields.

const (
	prefaceFieldFrom         = 1 + iota // the sender's address
	prefaceFieldTo                      // the address that was dialed
	prefaceFieldFeatures                // reserved for 8 bytes of feature flags
	prefaceFieldMaxMessage              // the largest message that the sender accepts
	prefaceFieldSoftwareName            // the name of the sender's software; informational only
	prefaceFieldTrafficClass            // one byte, the trafficClass; omitted for classUrgent
	prefaceFieldRefusalText             // text that explains why the connection is refused
)

// A preface is the handshake message that each side sends at the start of a connection.
type preface struct {
	from, to        transport.Addr
	maxMessageBytes int
	softwareName    string
	class           trafficClass
	refusalText     string
}

// appendEncoded appends the encoding of p to b.
func (p preface) appendEncoded(b []byte) []byte {
	start := len(b)
	b = append(b, prefaceMagic...)
	b = append(b, wireVersion, 0, 0, 0)
	field := func(n byte, v string) {
		if v != "" {
			b = append(b, n)
			b = binary.AppendUvarint(b, uint64(len(v)))
			b = append(b, v...)
		}
	}
	field(prefaceFieldFrom, string(p.from))
	field(prefaceFieldTo, string(p.to))
	field(prefaceFieldMaxMessage, string(binary.BigEndian.AppendUint32(nil, uint32(p.maxMessageBytes))))
	field(prefaceFieldSoftwareName, p.softwareName)
	if p.class != classUrgent {
		field(prefaceFieldTrafficClass, string([]byte{byte(p.class)}))
	}
	field(prefaceFieldRefusalText, p.refusalText[:min(len(p.refusalText), maxRefusalTextBytes)])
	binary.BigEndian.PutUint16(b[start+6:], uint16(len(b)-start-8))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// readPreface reads and validates a preface. It never reads past the end of the preface.
func readPreface(r io.Reader) (preface, error) {
	b := make([]byte, 8, 256)
	if _, err := io.ReadFull(r, b[:4]); err != nil {
		return preface{}, err
	}
	if b[0] == 22 && b[1] == 3 { // the start of a TLS handshake record
		return preface{}, fmt.Errorf("%w: it begins with TLS, which this node does not use; set Config.TLS here too", errProtocolViolation)
	}
	if string(b[:4]) != prefaceMagic {
		return preface{}, fmt.Errorf("%w: it begins with %q", errProtocolViolation, b[:4])
	}
	if _, err := io.ReadFull(r, b[4:]); err != nil {
		return preface{}, err
	}
	if b[4] != wireVersion {
		return preface{}, fmt.Errorf("%w: it has wire version %d, and this node has %d", errProtocolViolation, b[4], wireVersion)
	}
	size := 8 + int(binary.BigEndian.Uint16(b[6:])) + 4
	if size > maxPrefaceSize {
		return preface{}, fmt.Errorf("%w: preface of %d bytes", errProtocolViolation, size)
	}
	b = append(b, make([]byte, size-8)...)
	if _, err := io.ReadFull(r, b[8:]); err != nil {
		return preface{}, err
	}
	if crc32.Checksum(b[:size-4], castagnoli) != binary.BigEndian.Uint32(b[size-4:]) {
		return preface{}, fmt.Errorf("%w: bad checksum of the preface", errProtocolViolation)
	}
	return parsePrefaceFields(b[8 : size-4])
}

// parsePrefaceFields decodes the body of a preface.
func parsePrefaceFields(b []byte) (preface, error) {
	var p preface
	for last := byte(0); len(b) > 0; {
		number := b[0]
		size, n := binary.Uvarint(b[1:])
		if n <= 0 || size == 0 || size > uint64(len(b)-1-n) || number <= last {
			return preface{}, fmt.Errorf("%w: malformed preface", errProtocolViolation)
		}
		v := b[1+n : 1+n+int(size)]
		b, last = b[1+n+int(size):], number
		switch number {
		case prefaceFieldFrom:
			p.from = transport.Addr(v)
		case prefaceFieldTo:
			p.to = transport.Addr(v)
		case prefaceFieldMaxMessage:
			if len(v) != 4 || v[0] > 127 {
				return preface{}, fmt.Errorf("%w: malformed preface", errProtocolViolation)
			}
			p.maxMessageBytes = int(binary.BigEndian.Uint32(v))
		case prefaceFieldSoftwareName:
			p.softwareName = string(v)
		case prefaceFieldTrafficClass:
			if v[0] < byte(numTrafficClasses) {
				p.class = trafficClass(v[0])
			}
		case prefaceFieldRefusalText:
			p.refusalText = string(v)
		}
	}
	return p, nil
}
