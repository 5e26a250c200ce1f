package jsoncodec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"unicode/utf8"
)

// A treeNode is a part of an encoded value. It has children only if its type is a struct, a map or a
// list whose encoding no method determines.
type treeNode struct {
	text     []byte
	kind     reflect.Kind // Struct, Map, Slice for any list, or Invalid for a leaf
	children []treeNode

	key     []byte // of a member, with its quotes
	name    string // of a member; for a known member of a struct, that of its field
	unknown bool   // the member belongs to no field

	hasUnknown bool // an unknown member is nested in the node
	class      int  // see merger.classOf; zero until that has been called
}

// parseTree reads an encoded value of type t in one pass. It returns nil if text is not JSON.
func parseTree(t reflect.Type, text []byte) *treeNode {
	if !json.Valid(text) { // this also limits the depth
		return nil
	}
	p := parser{text: text}
	return new(p.value(t))
}

// hasUnknown is a cheaper parseTree for callers that need only that field. It builds no tree.
func hasUnknown(t reflect.Type, text []byte) bool {
	p := parser{text: text, discard: true}
	return json.Valid(text) && p.value(t).hasUnknown
}

// A parser reads valid JSON.
type parser struct {
	text    []byte
	pos     int
	discard bool       // the nodes get no children
	pending []treeNode // the children of the unfinished nodes
}

// value reads the next value. t is nil if its type is unknown.
func (p *parser) value(t reflect.Type) treeNode {
	first := p.peek()
	start := p.pos
	var n treeNode
	if first == '{' || first == '[' {
		t = plainType(t)
		n.kind = nodeKind(t, first)
	}
	if n.kind == reflect.Invalid {
		p.skipValue()
	} else {
		p.readChildren(&n, t)
	}
	n.text = p.text[start:p.pos]
	return n
}

// nodeKind returns Invalid unless a value of type t begins with the given bracket.
func nodeKind(t reflect.Type, bracket byte) reflect.Kind {
	switch {
	case t == nil:
	case bracket == '[' && elementType(t) != nil:
		return reflect.Slice
	case bracket == '{' && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map):
		return t.Kind()
	}
	return reflect.Invalid
}

func (p *parser) readChildren(n *treeNode, t reflect.Type) {
	first := len(p.pending)
	p.pos++
	for p.peek() != '}' && p.peek() != ']' {
		var child treeNode
		if n.kind == reflect.Slice {
			child = p.value(t.Elem())
		} else {
			child = p.member(t)
		}
		n.hasUnknown = n.hasUnknown || child.unknown || child.hasUnknown
		if !p.discard {
			p.pending = append(p.pending, child)
		}
	}
	p.pos++
	n.children = append(n.children, p.pending[first:]...)
	p.pending = p.pending[:first]
}

// member reads the next member of a struct or a map.
func (p *parser) member(t reflect.Type) treeNode {
	start := p.pos
	p.skipString()
	key := p.text[start:p.pos]
	name := unquote(key)
	var partType reflect.Type
	if t.Kind() == reflect.Map {
		partType = t.Elem()
	} else if f, ok := infoOf(t).field(name); ok {
		name = f.name
		partType = f.typ
	}
	n := p.value(partType)
	n.key = key
	n.name = name
	n.unknown = partType == nil
	return n
}

func unquote(key []byte) string {
	if bytes.IndexByte(key, '\\') < 0 && utf8.Valid(key) {
		return string(key[1 : len(key)-1])
	}
	var name string
	_ = json.Unmarshal(key, &name) // the key is a valid string
	return name
}

// peek moves to the next token, and returns its first byte.
func (p *parser) peek() byte {
	for isSeparator(p.text[p.pos]) {
		p.pos++
	}
	return p.text[p.pos]
}

func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

func (p *parser) skipValue() {
	for depth := 0; ; {
		switch p.peek() {
		case '{', '[':
			depth++
			p.pos++
		case '}', ']':
			depth--
			p.pos++
		case '"':
			p.skipString()
		default:
			p.skipLiteral()
		}
		if depth == 0 {
			return
		}
	}
}

func (p *parser) skipString() {
	p.pos++
	for p.text[p.pos] != '"' {
		if p.text[p.pos] == '\\' {
			p.pos++
		}
		p.pos++
	}
	p.pos++
}

func (p *parser) skipLiteral() {
	for ; p.pos < len(p.text); p.pos++ {
		if c := p.text[p.pos]; isSeparator(c) || c == '}' || c == ']' {
			return
		}
	}
}
