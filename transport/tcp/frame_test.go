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
type fakeAdmitter struct{ reservedBytes, limitBytes int }

func (g *fakeAdmitter) admitMessage(_ fragmentHeader, cost int) refusalReason {
	if g.reservedBytes+cost > g.limitBytes {
		return refusedBusy
	}
	g.reservedBytes += cost
	return 0
}

func (g *fakeAdmitter) releaseMemory(cost int) { g.reservedBytes -= cost }

func newTestReader(b []byte, requests bool) (*messageReader, *fakeAdmitter) {
	g := &fakeAdmitter{limitBytes: 1 << 30}
	return &messageReader{in: bufio.NewReaderSize(bytes.NewReader(b), readBufferSize), maxMessageBytes: 64 << 20, expectRequests: requests, admitter: g, partialMessages: make(map[uint32]*incomingMessage)}, g
}

// encodeMessages returns the wire encoding of messages, with their fragments interleaved.
func encodeMessages(t testing.TB, messages ...*outgoingMessage) []byte {
	var g writeBuffer
	for more := true; more; {
		more = false
		for _, m := range messages {
			if m != nil && (m.remainingBytes > 0 || !m.typ.startsMessage()) {
				m.appendFragment(&g)
				more = more || m.remainingBytes > 0
			}
		}
	}
	g.appendCopyBlock()
	var b bytes.Buffer
	_, err := g.bufs.WriteTo(&b)
	require.NoError(t, err)
	return b.Bytes()
}

// Other releases send and expect exactly these bytes, so they must never change.
func TestFragmentEncodingMatchesGoldenBytes(t *testing.T) {
	for _, c := range []struct {
		name string
		m    *outgoingMessage
		want string
	}{
		{"request", newOutgoingMessage(fragmentRequest, 7, transport.Frame{Kind: 3, Head: []byte("head"), Data: [][]byte{[]byte("ab"), nil}}),
			"0000000a 01 03 0001 00000007 0000000a 04a4159b 09c98f69 04020200 68656164 6162"},
		{"refusal", newOutgoingMessage(fragmentRefused, 7, transport.Frame{Head: []byte{byte(refusedBusy)}}),
			"00000003 04 00 0001 00000007 00000003 374eb207 64ab31b7 010001"},
		{"cancel", newControlFragment(fragmentCancel, 0x01020304),
			"00000000060000010102030400000000000000003740dad3"},
	} {
		require.Equal(t, strings.ReplaceAll(c.want, " ", ""), hex.EncodeToString(encodeMessages(t, c.m)), c.name)
	}
}

func TestHandshakeEncodingMatchesGoldenBytes(t *testing.T) {
	p := preface{from: "a:1", to: "b:2", maxMessageBytes: 80 << 20, softwareName: "samsa", class: classBulkWrite, refusalText: "no"}
	b := p.appendEncoded(nil)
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
func TestHandshakeSkipsUnknownFields(t *testing.T) {
	p, err := parsePrefaceFields([]byte("\x01\x03a:1\x03\x01x\x09\x02xy"))
	require.NoError(t, err)
	require.Equal(t, preface{from: "a:1"}, p)
	_, err = parsePrefaceFields([]byte("\x09\x02xy\x01\x03a:1"))
	require.ErrorIs(t, err, errProtocolViolation, "field numbers must increase")
}

func TestReaderReassemblesInterleavedMessages(t *testing.T) {
	big := make([]byte, 5<<20)
	rng := rand.NewChaCha8([32]byte{1})
	_, _ = rng.Read(big)
	frames := []transport.Frame{
		{Kind: 1},
		{Kind: 2, Head: big[:300<<10]},
		{Kind: 3, Head: []byte("h"), Data: [][]byte{nil, big, {}, big[:maxFragmentSize], nil}},
		{Kind: 4, Data: [][]byte{big[:1], big[:4<<10], big[:maxPreallocBytes+1]}},
	}
	var messages []*outgoingMessage
	for i, f := range frames {
		messages = append(messages, newOutgoingMessage(fragmentResponse, uint32(i), f))
	}
	r, _ := newTestReader(encodeMessages(t, messages...), false)
	for range frames {
		m, err := r.nextMessage()
		require.NoError(t, err)
		want, got := frames[m.callID], m.toFrame()
		require.Equal(t, want.Kind, got.Kind)
		require.True(t, bytes.Equal(want.Head, got.Head))
		require.Len(t, got.Data, len(want.Data))
		for i := range got.Data {
			require.True(t, bytes.Equal(want.Data[i], got.Data[i]), "call %d, element %d", m.callID, i)
			require.Equal(t, len(got.Data[i]), cap(got.Data[i]), "retaining an element must not retain any other memory")
		}
	}
	_, err := r.nextMessage()
	require.ErrorIs(t, err, io.EOF)
}

// If the sender abandons a message midway, its memory is released and later messages still arrive.
func TestReaderReleasesMemoryOfAbandonedMessage(t *testing.T) {
	m := newOutgoingMessage(fragmentRequest, 1, transport.Frame{Head: make([]byte, 2*maxFragmentSize)})
	var g writeBuffer
	m.appendFragment(&g)
	m.abandoned = true
	m.appendFragment(&g)
	require.Zero(t, m.remainingBytes)
	unsent := newOutgoingMessage(fragmentRequest, 2, transport.Frame{})
	unsent.abandoned = true
	unsent.appendFragment(&g)
	newOutgoingMessage(fragmentRequest, 3, transport.Frame{}).appendFragment(&g)
	g.appendCopyBlock()
	var b bytes.Buffer
	_, err := g.bufs.WriteTo(&b)
	require.NoError(t, err)

	r, adm := newTestReader(b.Bytes(), true)
	got, err := r.nextMessage()
	require.NoError(t, err)
	require.EqualValues(t, 3, got.callID)
	require.Equal(t, got.reservedBytes, adm.reservedBytes)
	require.Empty(t, r.partialMessages)
}

func TestReaderSkipsRefusedMessage(t *testing.T) {
	large := newOutgoingMessage(fragmentRequest, 1, transport.Frame{Head: make([]byte, 3*maxFragmentSize), Data: [][]byte{make([]byte, 100)}})
	r, adm := newTestReader(encodeMessages(t, large, newOutgoingMessage(fragmentRequest, 2, transport.Frame{})), true)
	adm.limitBytes = 1000
	m, err := r.nextMessage()
	require.NoError(t, err)
	require.Equal(t, refusedBusy, m.refusalReason)
	require.EqualValues(t, 1, m.callID)
	m, err = r.nextMessage()
	require.NoError(t, err)
	require.Zero(t, m.refusalReason)
	require.EqualValues(t, 2, m.callID)
	_, err = r.nextMessage()
	require.ErrorIs(t, err, io.EOF)
	require.Empty(t, r.partialMessages)
}

// Every single-bit error outside Data must be detected.
func TestReaderDetectsFlippedBit(t *testing.T) {
	m := newOutgoingMessage(fragmentRequest, 9, transport.Frame{Kind: 3, Head: []byte("a head"), Data: [][]byte{[]byte("data")}})
	valid := encodeMessages(t, m)
	for bit := range (len(valid) - len("data")) * 8 {
		b := bytes.Clone(valid)
		b[bit/8] ^= 1 << (bit % 8)
		r, _ := newTestReader(b, true)
		_, err := r.nextMessage()
		require.True(t, errors.Is(err, errProtocolViolation) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF), "bit %d: %v", bit, err)
	}
}

func TestReaderRejectsInvalidFragments(t *testing.T) {
	raw := func(h fragmentHeader, payload string) []byte {
		var b [fragmentHeaderSize]byte
		h.encodeTo(&b)
		return append(b[:], payload...)
	}
	for name, b := range map[string][]byte{
		"a length of 2 GiB":                raw(fragmentHeader{typ: fragmentRequest, length: 1<<31 - 1, messageLen: 1<<31 - 1, isLastFragment: true}, ""),
		"a message of 2 GiB":               raw(fragmentHeader{typ: fragmentRequest, length: 10, messageLen: 1<<31 - 1}, "\x00\x00"),
		"a continuation without a start":   raw(fragmentHeader{typ: fragmentContinuation, length: 1}, "x"),
		"an unknown type":                  raw(fragmentHeader{typ: 77}, ""),
		"a ping with content":              raw(fragmentHeader{typ: fragmentPing, length: 1}, "x"),
		"a response sent to an acceptor":   raw(fragmentHeader{typ: fragmentResponse, length: 2, messageLen: 2, isLastFragment: true}, "\x00\x00"),
		"a table beyond the fragment":      raw(fragmentHeader{typ: fragmentRequest, length: 2, messageLen: 100}, "\x00\x7f\x01"),
		"more elements than bytes":         raw(fragmentHeader{typ: fragmentRequest, length: 4, messageLen: 4, isLastFragment: true}, "\x00\xff\xff\x7f"),
		"lengths that do not add up":       raw(fragmentHeader{typ: fragmentRequest, length: 5, messageLen: 5, isLastFragment: true}, "\x01\x01\x02xx"),
		"a table that exceeds the message": raw(fragmentHeader{typ: fragmentRequest, length: 5, messageLen: 5, isLastFragment: true}, "\x03\x02\x05\x05x"),
		"an unterminated varint":           raw(fragmentHeader{typ: fragmentRequest, length: 9, messageLen: 9, isLastFragment: true}, "\xff\xff\xff\xff\xff\xff\xff\xff\xff"),
	} {
		r, adm := newTestReader(b, true)
		_, err := r.nextMessage()
		require.ErrorIs(t, err, errProtocolViolation, name)
		require.Zero(t, adm.reservedBytes, name)
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encodeMessages(f, newOutgoingMessage(fragmentRequest, 1, transport.Frame{Kind: 1, Head: []byte("x"), Data: [][]byte{[]byte("yz")}}), newControlFragment(fragmentPing, 0)), true)
	f.Add(encodeMessages(f, newOutgoingMessage(fragmentResponse, 1, transport.Frame{Head: make([]byte, 300)})), false)
	f.Fuzz(func(t *testing.T, b []byte, requests bool) {
		for at := 0; at+fragmentHeaderSize <= len(b); { // repair invalid headers, so that the fuzzer gets past the checksum
			h := (*[fragmentHeaderSize]byte)(b[at:])
			if parsed, err := parseFragmentHeader(h); err != nil {
				fragmentHeader{length: int(h[3]), typ: fragmentType(h[4] % 10), isLastFragment: h[7]&1 != 0, callID: uint32(h[11]), messageLen: int(h[14])<<8 | int(h[15])}.encodeTo(h)
				at += fragmentHeaderSize + int(h[3])
			} else {
				at += fragmentHeaderSize + parsed.length
			}
		}
		r, adm := newTestReader(b, requests)
		for {
			m, err := r.nextMessage()
			if err != nil {
				break
			}
			if m.reservedBytes > 0 && m.refusalReason == 0 {
				m.toFrame()
				adm.releaseMemory(m.reservedBytes)
			}
		}
		for _, m := range r.partialMessages {
			adm.releaseMemory(m.reservedBytes)
		}
		require.Zero(t, adm.reservedBytes)
	})
}

func FuzzPreface(f *testing.F) {
	f.Add(preface{from: "a:1", to: "b:2", maxMessageBytes: 1, softwareName: "s", class: classBulkWrite, refusalText: "r"}.appendEncoded(nil)[8:])
	f.Fuzz(func(t *testing.T, fields []byte) {
		p, err := parsePrefaceFields(fields)
		if err != nil {
			require.ErrorIs(t, err, errProtocolViolation)
			return
		}
		if len(fields) < maxRefusalTextBytes {
			again, err := readPreface(bytes.NewReader(p.appendEncoded(nil)))
			require.NoError(t, err)
			require.Equal(t, p, again)
		}
	})
}
