package jsoncodec

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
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

// parseTree reads a valid encoded value of type t in one pass. If it has an outline, it enters only those members
// of objects that the outline has. The others are leaves.
func parseTree(t reflect.Type, text []byte, outline *treeNode) *treeNode {
	p := parser{text: text}
	return new(p.value(t, outline))
}

// A survey is the result of a pass over a value that builds no whole tree.
type survey struct {
	// outline has only the members that contain unknown ones, down to the first list.
	outline treeNode

	unmatched int    // the members outside lists that have no field of exactly their name
	opaque    uint64 // a hash of the objects and lists that are known, but whose types do not determine their encoding
}

// surveyOf returns nil if text is not JSON.
func surveyOf(t reflect.Type, text []byte) *survey {
	if !json.Valid(text) { // this also limits the depth
		return nil
	}
	p := parser{text: text, survey: new(survey)}
	p.survey.outline = p.value(t, nil)
	return p.survey
}

var opaqueSeed = maphash.MakeSeed()

// A parser reads valid JSON.
type parser struct {
	text    []byte
	pos     int
	lists   int        // the number of unfinished ones
	survey  *survey    // nil if the parser builds a tree
	pending []treeNode // the children of the unfinished nodes
}

// value reads the next value. t is nil if the value is to be a leaf. outline is as in parseTree.
func (p *parser) value(t reflect.Type, outline *treeNode) treeNode {
	first := p.peek()
	start := p.pos
	var n treeNode
	isContainer := t != nil && (first == '{' || first == '[')
	if isContainer {
		t = plainType(t)
		n.kind = nodeKind(t, first)
	}
	if n.kind == reflect.Invalid {
		p.skipValue()
	} else {
		p.readChildren(&n, t, outline)
	}
	n.text = p.text[start:p.pos]
	if isContainer && n.kind == reflect.Invalid && p.survey != nil {
		p.survey.opaque = 31*p.survey.opaque + maphash.Bytes(opaqueSeed, n.text)
	}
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

func (p *parser) readChildren(n *treeNode, t reflect.Type, outline *treeNode) {
	var info *typeInfo
	var outlined map[string]*treeNode
	if n.kind == reflect.Slice {
		p.lists++
		defer func() { p.lists-- }()
	} else {
		info, outlined = infoOf(t), outline.members()
	}
	first := len(p.pending)
	p.pos++
	for p.peek() != '}' && p.peek() != ']' {
		var child treeNode
		if n.kind == reflect.Slice {
			child = p.value(t.Elem(), nil)
		} else {
			child = p.member(t, info, outlined)
		}
		n.hasUnknown = n.hasUnknown || child.unknown || child.hasUnknown
		if p.survey == nil || child.hasUnknown && p.lists == 0 {
			p.pending = append(p.pending, child)
		}
	}
	p.pos++
	n.children = append(n.children, p.pending[first:]...)
	p.pending = p.pending[:first]
}

// member reads the next member of a struct or a map. outlined is nil if there is no outline.
func (p *parser) member(t reflect.Type, info *typeInfo, outlined map[string]*treeNode) treeNode {
	start := p.pos
	p.skipString()
	key := p.text[start:p.pos]
	name, partType, exact := resolveKey(t, info, key)
	if !exact && p.survey != nil && p.lists == 0 {
		p.survey.unmatched++
	}
	unknown := partType == nil
	if outlined != nil && outlined[name] == nil {
		partType = nil
	}
	n := p.value(partType, outlined[name])
	n.key = key
	n.name = name
	n.unknown = unknown
	return n
}

// resolveKey returns the name and the type of a member of t. exact is false if the member has no field, or one
// that is spelled differently.
func resolveKey(t reflect.Type, info *typeInfo, key []byte) (name string, _ reflect.Type, exact bool) {
	for i := range info.fields {
		if f := &info.fields[i]; f.key == string(key) {
			return f.name, f.typ, true
		}
	}
	name = unquote(key)
	if t.Kind() == reflect.Map {
		return name, t.Elem(), true
	}
	f, ok := info.field(name)
	if !ok {
		return name, nil, false
	}
	return f.name, f.typ, false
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
