package tcp

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// A fakeAdmitter admits messages until their total cost would exceed limit.
type fakeAdmitter struct{ held, limit int }

func (g *fakeAdmitter) admit(_ header, cost int) refusal {
	if g.held+cost > g.limit {
		return refusedBusy
	}
	g.held += cost
	return 0
}

func (g *fakeAdmitter) release(cost int) { g.held -= cost }

func newTestReader(b []byte, requests bool) (*reader, *fakeAdmitter) {
	g := &fakeAdmitter{limit: 1 << 30}
	return &reader{in: bufio.NewReaderSize(bytes.NewReader(b), readBufferSize), maxMessage: 64 << 20, expectRequests: requests, admitter: g, partial: make(map[uint32]*inMessage)}, g
}

// encodeMessages returns the wire encoding of messages, with their fragments interleaved.
func encodeMessages(t testing.TB, messages ...*outMessage) []byte {
	var g writeBuffer
	for more := true; more; {
		more = false
		for _, m := range messages {
			if m != nil && (m.remaining > 0 || !m.typ.startsMessage()) {
				m.appendFragment(&g)
				more = more || m.remaining > 0
			}
		}
	}
	g.sealBlock()
	var b bytes.Buffer
	_, err := g.bufs.WriteTo(&b)
	require.NoError(t, err)
	return b.Bytes()
}

// Other releases send and expect exactly these bytes, so they must never change.
func TestFragmentGoldenBytes(t *testing.T) {
	for _, c := range []struct {
		name string
		m    *outMessage
		want string
	}{
		{"request", newOutMessage(typeRequest, 7, transport.Frame{Kind: 3, Head: []byte("head"), Data: [][]byte{[]byte("ab"), nil}}),
			"0000000a 01 03 0001 00000007 0000000a 04a4159b 09c98f69 04020200 68656164 6162"},
		{"refusal", newOutMessage(typeRefused, 7, transport.Frame{Head: []byte{byte(refusedBusy)}}),
			"00000003 04 00 0001 00000007 00000003 374eb207 64ab31b7 010001"},
		{"cancel", newControl(typeCancel, 0x01020304),
			"00000000060000010102030400000000000000003740dad3"},
	} {
		require.Equal(t, strings.ReplaceAll(c.want, " ", ""), hex.EncodeToString(encodeMessages(t, c.m)), c.name)
	}
}

func TestPrefaceGoldenBytes(t *testing.T) {
	p := preface{from: "a:1", to: "b:2", maxMessage: 80 << 20, software: "samsa", class: classWrite, refusal: "no"}
	b := p.append(nil)
	require.Equal(t, strings.ReplaceAll("534d5341 01 00 001e 0103613a31 0203623a32 040405000000 050573616d7361 060101 07026e6f 2422d6e2", " ", ""), hex.EncodeToString(b))
	got, err := readPreface(bytes.NewReader(append(b, "more"...)))
	require.NoError(t, err)
	require.Equal(t, p, got)

	for i := range b {
		bad := bytes.Clone(b)
		bad[i] ^= 0x10
		_, err := readPreface(bytes.NewReader(bad))
		require.Error(t, err, "byte %d is wrong", i)
	}
}

// A later release may send fields that this release does not know.
func TestPrefaceSkipsUnknownFields(t *testing.T) {
	p, err := parseFields([]byte("\x01\x03a:1\x03\x01x\x09\x02xy"))
	require.NoError(t, err)
	require.Equal(t, preface{from: "a:1"}, p)
	_, err = parseFields([]byte("\x09\x02xy\x01\x03a:1"))
	require.ErrorIs(t, err, errProtocol, "field numbers must increase")
}

func TestReaderReassemblesInterleavedMessages(t *testing.T) {
	big := make([]byte, 5<<20)
	rng := rand.NewChaCha8([32]byte{1})
	_, _ = rng.Read(big)
	frames := []transport.Frame{
		{Kind: 1},
		{Kind: 2, Head: big[:300<<10]},
		{Kind: 3, Head: []byte("h"), Data: [][]byte{nil, big, {}, big[:maxFragmentSize], nil}},
		{Kind: 4, Data: [][]byte{big[:1], big[:4<<10], big[:maxPrealloc+1]}},
	}
	var messages []*outMessage
	for i, f := range frames {
		messages = append(messages, newOutMessage(typeResponse, uint32(i), f))
	}
	r, _ := newTestReader(encodeMessages(t, messages...), false)
	for range frames {
		m, err := r.next()
		require.NoError(t, err)
		want, got := frames[m.callID], m.frame()
		require.Equal(t, want.Kind, got.Kind)
		require.True(t, bytes.Equal(want.Head, got.Head))
		require.Len(t, got.Data, len(want.Data))
		for i := range got.Data {
			require.True(t, bytes.Equal(want.Data[i], got.Data[i]), "call %d, element %d", m.callID, i)
			require.Equal(t, len(got.Data[i]), cap(got.Data[i]), "retaining an element must not retain any other memory")
		}
	}
	_, err := r.next()
	require.ErrorIs(t, err, io.EOF)
}

// If the sender abandons a message midway, its memory is released and later messages still arrive.
func TestReaderReleasesAbandonedMessage(t *testing.T) {
	m := newOutMessage(typeRequest, 1, transport.Frame{Head: make([]byte, 2*maxFragmentSize)})
	var g writeBuffer
	m.appendFragment(&g)
	m.abandoned = true
	m.appendFragment(&g)
	require.Zero(t, m.remaining)
	unsent := newOutMessage(typeRequest, 2, transport.Frame{})
	unsent.abandoned = true
	unsent.appendFragment(&g)
	newOutMessage(typeRequest, 3, transport.Frame{}).appendFragment(&g)
	g.sealBlock()
	var b bytes.Buffer
	_, err := g.bufs.WriteTo(&b)
	require.NoError(t, err)

	r, adm := newTestReader(b.Bytes(), true)
	got, err := r.next()
	require.NoError(t, err)
	require.EqualValues(t, 3, got.callID)
	require.Equal(t, got.cost, adm.held)
	require.Empty(t, r.partial)
}

func TestReaderSkipsRefusedMessage(t *testing.T) {
	large := newOutMessage(typeRequest, 1, transport.Frame{Head: make([]byte, 3*maxFragmentSize), Data: [][]byte{make([]byte, 100)}})
	r, adm := newTestReader(encodeMessages(t, large, newOutMessage(typeRequest, 2, transport.Frame{})), true)
	adm.limit = 1000
	m, err := r.next()
	require.NoError(t, err)
	require.Equal(t, refusedBusy, m.refusal)
	require.EqualValues(t, 1, m.callID)
	m, err = r.next()
	require.NoError(t, err)
	require.Zero(t, m.refusal)
	require.EqualValues(t, 2, m.callID)
	_, err = r.next()
	require.ErrorIs(t, err, io.EOF)
	require.Empty(t, r.partial)
}

// Every single-bit error outside Data must be detected.
func TestReaderDetectsFlippedBit(t *testing.T) {
	m := newOutMessage(typeRequest, 9, transport.Frame{Kind: 3, Head: []byte("a head"), Data: [][]byte{[]byte("data")}})
	valid := encodeMessages(t, m)
	for bit := range (len(valid) - len("data")) * 8 {
		b := bytes.Clone(valid)
		b[bit/8] ^= 1 << (bit % 8)
		r, _ := newTestReader(b, true)
		_, err := r.next()
		require.True(t, errors.Is(err, errProtocol) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF), "bit %d: %v", bit, err)
	}
}

func TestReaderRejectsInvalidFragments(t *testing.T) {
	raw := func(h header, payload string) []byte {
		var b [headerSize]byte
		h.put(&b)
		return append(b[:], payload...)
	}
	for name, b := range map[string][]byte{
		"a length of 2 GiB":                raw(header{typ: typeRequest, length: 1<<31 - 1, totalLen: 1<<31 - 1, end: true}, ""),
		"a message of 2 GiB":               raw(header{typ: typeRequest, length: 10, totalLen: 1<<31 - 1}, "\x00\x00"),
		"a continuation without a start":   raw(header{typ: typeContinuation, length: 1}, "x"),
		"an unknown type":                  raw(header{typ: 77}, ""),
		"a ping with content":              raw(header{typ: typePing, length: 1}, "x"),
		"a response sent to an acceptor":   raw(header{typ: typeResponse, length: 2, totalLen: 2, end: true}, "\x00\x00"),
		"a table beyond the fragment":      raw(header{typ: typeRequest, length: 2, totalLen: 100}, "\x00\x7f\x01"),
		"more elements than bytes":         raw(header{typ: typeRequest, length: 4, totalLen: 4, end: true}, "\x00\xff\xff\x7f"),
		"lengths that do not add up":       raw(header{typ: typeRequest, length: 5, totalLen: 5, end: true}, "\x01\x01\x02xx"),
		"a table that exceeds the message": raw(header{typ: typeRequest, length: 5, totalLen: 5, end: true}, "\x03\x02\x05\x05x"),
		"an unterminated varint":           raw(header{typ: typeRequest, length: 9, totalLen: 9, end: true}, "\xff\xff\xff\xff\xff\xff\xff\xff\xff"),
	} {
		r, adm := newTestReader(b, true)
		_, err := r.next()
		require.ErrorIs(t, err, errProtocol, name)
		require.Zero(t, adm.held, name)
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encodeMessages(f, newOutMessage(typeRequest, 1, transport.Frame{Kind: 1, Head: []byte("x"), Data: [][]byte{[]byte("yz")}}), newControl(typePing, 0)), true)
	f.Add(encodeMessages(f, newOutMessage(typeResponse, 1, transport.Frame{Head: make([]byte, 300)})), false)
	f.Fuzz(func(t *testing.T, b []byte, requests bool) {
		for at := 0; at+headerSize <= len(b); { // repair invalid headers, so that the fuzzer gets past the checksum
			h := (*[headerSize]byte)(b[at:])
			if parsed, err := parseHeader(h); err != nil {
				header{length: int(h[3]), typ: fragmentType(h[4] % 10), end: h[7]&1 != 0, callID: uint32(h[11]), totalLen: int(h[14])<<8 | int(h[15])}.put(h)
				at += headerSize + int(h[3])
			} else {
				at += headerSize + parsed.length
			}
		}
		r, adm := newTestReader(b, requests)
		for {
			m, err := r.next()
			if err != nil {
				break
			}
			if m.cost > 0 && m.refusal == 0 {
				m.frame()
				adm.release(m.cost)
			}
		}
		for _, m := range r.partial {
			adm.release(m.cost)
		}
		require.Zero(t, adm.held)
	})
}

func FuzzPreface(f *testing.F) {
	f.Add(preface{from: "a:1", to: "b:2", maxMessage: 1, software: "s", class: classWrite, refusal: "r"}.append(nil)[8:])
	f.Fuzz(func(t *testing.T, fields []byte) {
		p, err := parseFields(fields)
		if err != nil {
			require.ErrorIs(t, err, errProtocol)
			return
		}
		if len(fields) < maxRefusalText {
			again, err := readPreface(bytes.NewReader(p.append(nil)))
			require.NoError(t, err)
			require.Equal(t, p, again)
		}
	})
}
