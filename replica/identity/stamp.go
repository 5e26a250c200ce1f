package identity

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// A Digest stands for an address or a directory ID, and keeps the size of a stamp fixed. It is zero
// for an empty address.
type Digest uint64

// DigestOf returns the digest of an address.
func DigestOf(addr string) Digest {
	if addr == "" {
		return 0
	}
	return Digest(xxhash.Sum64String(addr))
}

func directoryDigest(id partition.UUID) Digest { return Digest(xxhash.Sum64(id[:])) }

// A Stamp names the intended receiver of a request, and its sender. A zero field is not checked.
type Stamp struct {
	Cluster partition.UUID
	To      partition.BrokerID
	ToAddr  Digest // zero if the request may be sent to a forwarded address
	From    Sender // zero for a dialled client
}

// AddressQuorumMessage names the receiver of a message that the quorum sends to addr. That is whoever
// has registered the address, or else the voter for which it is listed, perhaps as a forwarded port.
func (s *Stamp) AddressQuorumMessage(addr string, registered []partition.Broker, listed map[partition.BrokerID]string) {
	if slices.ContainsFunc(registered, func(b partition.Broker) bool { return b.Addr == addr }) {
		s.ToAddr = DigestOf(addr)
		return
	}
	for id, voterAddr := range listed {
		if voterAddr == addr { // no two voters share an address
			s.To = id
		}
	}
}

// A Sender is the incarnation of a broker that sends a request.
type Sender struct {
	ID          partition.BrokerID
	Epoch       partition.BrokerEpoch // 0 until it knows that it is registered
	Incarnation partition.UUID
	Directory   Digest
	Addr        Digest
}

// SenderOf returns the sender that registers as b.
func SenderOf(b partition.Broker) Sender {
	return Sender{ID: b.ID, Epoch: b.Epoch, Incarnation: b.Incarnation, Directory: directoryDigest(b.Directory), Addr: DigestOf(b.Addr)}
}

// A stamp is the last optional field of a request's head. Every decoder skips it, in every release,
// so it needs no negotiation. The receiver finds it from the end, without decoding the request:
//
//	field number 65536 and length (4 bytes), the fields of Stamp in order (72), magic (8)
const (
	stampHeader = "\x80\x80\x04\x50"
	stampMagic  = "\xd3SMSTMP1"
	stampSize   = len(stampHeader) + 72 + len(stampMagic)
)

func (s *Stamp) layout(c *wire.Codec) {
	c.ID(&s.Cluster)
	c.Int32(&s.To)
	c.Int64(&s.ToAddr)
	c.Int32(&s.From.ID)
	c.Int64(&s.From.Epoch)
	c.ID(&s.From.Incarnation)
	c.Int64(&s.From.Directory)
	c.Int64(&s.From.Addr)
}

// AppendTo returns a copy of a request's head that ends with s.
func (s *Stamp) AppendTo(head []byte) []byte {
	buf := make([]byte, 0, len(head)+stampSize)
	buf = append(buf, head...)
	w := wire.NewWriter(append(buf, stampHeader...))
	s.layout(w.Codec())
	return append(w.Bytes(), stampMagic...)
}

// CutStamp returns the stamp of a request, and its head without it. The stamp is zero if the sender
// runs an earlier release.
func CutStamp(head []byte) (s Stamp, rest []byte) {
	start := len(head) - stampSize
	if start < 0 || !bytes.HasSuffix(head, []byte(stampMagic)) || !bytes.HasPrefix(head[start:], []byte(stampHeader)) {
		return Stamp{}, head
	}
	s.layout(wire.NewReader(head[start+len(stampHeader):]).Codec())
	return s, head[:start:start]
}
