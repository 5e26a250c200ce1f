package protocol

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/transport"
)

// FirstClientKind is the lowest kind of a [Method]. Lower kinds belong to the messages between
// brokers (see package replica/node), which clients may not send.
const FirstClientKind transport.Kind = 32

// A Descriptor is the part of a [Method] that does not depend on its message types.
type Descriptor struct {
	Kind transport.Kind
	Name string // the name of the Method's variable
}

// declaredMethods lists all methods. It is complete once the package is initialized.
var declaredMethods []Descriptor

// Methods returns the descriptors of all methods.
func Methods() []Descriptor { return slices.Clone(declaredMethods) }

// A Method is one kind of request, with request type Req and response type Resp. The messages are
// encoded in Frame.Head. Record batches travel separately, in Frame.Data.
type Method[Req, Resp any] struct {
	Descriptor

	// CarriesBatches reports whether the request or its response carries record batches. It is
	// copied to the request's [transport.Frame.Bulk].
	CarriesBatches bool

	// DecodeRequest and DecodeResponse decode the head of a frame.
	DecodeRequest  func(head []byte) (Req, error)
	DecodeResponse func(head []byte) (Resp, error)

	encodeRequest  func(*Req, *wire.Writer)
	encodeResponse func(*Resp, *wire.Writer)
}

// encodable is satisfied by *M if the message type M has an Encode method.
type encodable[M any] interface {
	*M
	Encode(*wire.Writer)
}

// declareMethod returns a new method and adds it to [Methods]. The message types are inferred from
// the decoders, and are encoded by their Encode methods.
func declareMethod[Req, Resp any, PReq encodable[Req], PResp encodable[Resp]](
	kind transport.Kind, name string, decodeRequest func([]byte) (Req, error), decodeResponse func([]byte) (Resp, error),
) *Method[Req, Resp] {
	d := Descriptor{Kind: kind, Name: name}
	declaredMethods = append(declaredMethods, d)
	return newMethod[Req, Resp, PReq, PResp](d, decodeRequest, decodeResponse)
}

// newMethod returns a method without declaring it, for other message types of a declared kind.
func newMethod[Req, Resp any, PReq encodable[Req], PResp encodable[Resp]](
	d Descriptor, decodeRequest func([]byte) (Req, error), decodeResponse func([]byte) (Resp, error),
) *Method[Req, Resp] {
	return &Method[Req, Resp]{
		Descriptor:     d,
		DecodeRequest:  decodeRequest,
		DecodeResponse: decodeResponse,
		encodeRequest:  func(req *Req, w *wire.Writer) { PReq(req).Encode(w) },
		encodeResponse: func(resp *Resp, w *wire.Writer) { PResp(resp).Encode(w) },
	}
}

// markCarriesBatches sets m.CarriesBatches and returns m.
func (m *Method[Req, Resp]) markCarriesBatches() *Method[Req, Resp] {
	m.CarriesBatches = true
	return m
}

// RequestFrame returns the frame that carries req.
func (m *Method[Req, Resp]) RequestFrame(req Req) transport.Frame {
	return transport.Frame{Kind: m.Kind, Head: encode(req, m.encodeRequest), Bulk: m.CarriesBatches}
}

// ResponseFrame returns the frame that carries resp and its record batches, if it has any.
func (m *Method[Req, Resp]) ResponseFrame(resp Resp, data [][]byte) transport.Frame {
	return transport.Frame{Kind: m.Kind, Head: encode(resp, m.encodeResponse), Data: data}
}

func encode[M any](message M, encoder func(*M, *wire.Writer)) []byte {
	// The message and the writer both escape through the indirect call. One struct makes that a
	// single allocation, which also holds the encoding of a short message.
	state := struct {
		message M
		w       wire.Writer
		buf     [64]byte
	}{message: message}
	state.w = *wire.NewWriter(state.buf[:0])
	encoder(&state.message, &state.w)
	return state.w.Bytes()
}
