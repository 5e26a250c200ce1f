package protocol

import (
	"slices"
	"sync"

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

	requests  coder[Req]
	responses coder[Resp]
}

// declareMethod returns a new method and adds it to [Methods].
func declareMethod[Req, Resp any, PReq wire.MessageOf[Req], PResp wire.MessageOf[Resp]](kind transport.Kind, name string) *Method[Req, Resp] {
	d := Descriptor{Kind: kind, Name: name}
	declaredMethods = append(declaredMethods, d)
	return newMethod[Req, Resp, PReq, PResp](d)
}

// newMethod returns a method without declaring it, for other message types of a declared kind.
func newMethod[Req, Resp any, PReq wire.MessageOf[Req], PResp wire.MessageOf[Resp]](d Descriptor) *Method[Req, Resp] {
	return &Method[Req, Resp]{
		Descriptor: d,
		requests:   coder[Req]{layout: func(req *Req, c *wire.Codec) { PReq(req).Layout(c) }},
		responses:  coder[Resp]{layout: func(resp *Resp, c *wire.Codec) { PResp(resp).Layout(c) }},
	}
}

// markCarriesBatches sets m.CarriesBatches and returns m.
func (m *Method[Req, Resp]) markCarriesBatches() *Method[Req, Resp] {
	m.CarriesBatches = true
	return m
}

// RequestFrame returns the frame that carries req.
func (m *Method[Req, Resp]) RequestFrame(req Req) transport.Frame {
	return transport.Frame{Kind: m.Kind, Head: m.requests.encode(req), Bulk: m.CarriesBatches}
}

// ResponseFrame returns the frame that carries resp and its record batches, if it has any.
func (m *Method[Req, Resp]) ResponseFrame(resp Resp, data [][]byte) transport.Frame {
	return transport.Frame{Kind: m.Kind, Head: m.responses.encode(resp), Data: data}
}

// DecodeRequest decodes the head of a request.
func (m *Method[Req, Resp]) DecodeRequest(head []byte) (Req, error) { return m.requests.decode(head) }

// DecodeResponse decodes the head of a response.
func (m *Method[Req, Resp]) DecodeResponse(head []byte) (Resp, error) {
	return m.responses.decode(head)
}

// A coder encodes and decodes one type of message. The arguments of its layout escape through the indirect
// call, so it keeps them in a pool.
type coder[M any] struct {
	layout    func(*M, *wire.Codec)
	arguments sync.Pool // of zero *layoutArguments[M]
}

type layoutArguments[M any] struct {
	message M
	w       wire.Writer
	r       wire.Reader
}

// shortHeadBytes is enough for the head of a produce request or its response.
const shortHeadBytes = 64

func (c *coder[M]) encode(message M) []byte {
	args := c.borrow()
	args.message, args.w = message, *wire.NewWriter(make([]byte, 0, shortHeadBytes))
	c.layout(&args.message, args.w.Codec())
	head := args.w.Bytes()
	c.release(args)
	return head
}

func (c *coder[M]) decode(head []byte) (M, error) {
	args := c.borrow()
	args.r = *wire.NewReader(head)
	c.layout(&args.message, args.r.Codec())
	message, err := args.message, args.r.Finish()
	c.release(args)
	return message, err
}

func (c *coder[M]) borrow() *layoutArguments[M] {
	if args, ok := c.arguments.Get().(*layoutArguments[M]); ok {
		return args
	}
	return new(layoutArguments[M])
}

func (c *coder[M]) release(args *layoutArguments[M]) {
	*args = layoutArguments[M]{}
	c.arguments.Put(args)
}
