package jsoncodec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"sync"
	"time"
)

// A roundTrip predicts the result of encoding and decoding the values of a type. It is derived from
// the type alone, so no method of the application is called. It is immutable once it is predicted.
type roundTrip struct {
	flaws   []flaw
	fields  []fieldRoundTrip // of a struct
	elem    *roundTrip       // of a pointer, a list or a map
	dynamic bool             // the type is an interface, so the result depends on its content

	// These include the parts of the type.
	mayLose bool // some value may lose data
	mayFail bool // the decoder may reject the encoding of some value
}

type fieldRoundTrip struct {
	field
	*roundTrip
}

// A flaw is a reason why some values of a type do not read back.
type flaw struct {
	index   []int // of the struct's field that has the flaw; nil for the type itself
	problem string
	remedy  string
	affects func(reflect.Value) bool // gets the value of that field, or else of the type
}

// A visit is a type, with the properties of its position that affect the result.
type visit struct {
	typ           reflect.Type
	addressable   bool // encoding/json calls marshalers with pointer receivers
	customEncoder bool // an enclosing type has a MarshalJSON, which may omit anything
	customDecoder bool // an enclosing type has an UnmarshalJSON or is an interface, and may read anything
}

func (v visit) part(t reflect.Type) visit {
	v.typ = t
	return v
}

// MayBeUnreadable reports whether a value of type t can have an encoding that fails to decode.
func MayBeUnreadable(t reflect.Type) bool { return predictRoundTrip(visit{typ: t}).mayFail }

var roundTrips sync.Map // of *roundTrip, by visit

func predictRoundTrip(v visit) *roundTrip {
	cached, ok := roundTrips.Load(v)
	if !ok {
		p := predictor{results: make(map[visit]*roundTrip), unfinished: make(map[visit]bool)}
		result := p.predict(v)
		p.propagate()
		cached, _ = roundTrips.LoadOrStore(v, result)
	}
	result, _ := cached.(*roundTrip)
	return result
}

// A predictor checks each part of a type once, however many paths lead to it.
type predictor struct {
	results    map[visit]*roundTrip
	unfinished map[visit]bool
}

func (p predictor) predict(v visit) *roundTrip {
	if r, seen := p.results[v]; seen {
		r.mayFail = r.mayFail || p.unfinished[v] // a recursive value can exceed the decoder's depth limit
		return r
	}
	r := new(roundTrip)
	p.results[v] = r
	p.unfinished[v] = true
	switch t := v.typ; {
	case t == reflect.TypeFor[time.Time](), t == reflect.TypeFor[json.RawMessage](), t == reflect.TypeFor[json.Number]():
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Interface:
		p.checkKind(r, v)
	default:
		p.checkMethods(r, v)
	}
	r.mayLose = len(r.flaws) > 0 || r.dynamic
	delete(p.unfinished, v)
	return r
}

// propagate passes mayLose and mayFail from each part to the types that contain it.
func (p predictor) propagate() {
	for changed := true; changed; {
		changed = false
		for _, r := range p.results {
			for _, f := range r.fields {
				changed = r.include(f.roundTrip) || changed
			}
			if r.elem != nil {
				changed = r.include(r.elem) || changed
			}
		}
	}
}

func (r *roundTrip) include(part *roundTrip) (changed bool) {
	changed = (part.mayLose && !r.mayLose) || (part.mayFail && !r.mayFail)
	r.mayLose = r.mayLose || part.mayLose
	r.mayFail = r.mayFail || part.mayFail
	return changed
}

// addUnreadable adds a flaw of the decoding, which an enclosing type may make up for.
func (r *roundTrip) addUnreadable(v visit, f flaw) {
	r.mayFail = true
	if !v.customDecoder {
		r.flaws = append(r.flaws, f)
	}
}

// checkMethods trusts a marshaler that has an unmarshaler. A JSON method without its counterpart
// usually keeps the default form, and adds a computed field or a default.
func (p predictor) checkMethods(r *roundTrip, v visit) {
	t, info := v.typ, infoOf(v.typ)
	marshals := info.valueMarshaler || info.pointerJSON || info.pointerText ||
		(v.addressable && info.pointerMarshaler)
	if !marshals && !info.unmarshaler {
		p.checkKind(r, v)
		return
	}
	r.mayFail = true
	pointer := reflect.PointerTo(t)
	onlyText := !marshalsJSON(pointer) && !unmarshalsJSON(pointer)
	needsBoth := onlyText && t.Kind() != reflect.String
	switch dropped := droppedByEmbedding(t); {
	case len(dropped) > 0 && (!v.customDecoder || inheritsMarshalJSON(t)):
		r.addDroppedByEmbedding(v, dropped)
	case marshals && (info.unmarshaler || v.customDecoder):
	case marshals && (needsBoth || isInteger(t.Kind()) || opaqueField(t) != ""):
		r.addUnreadable(v, flaw{problem: "has a marshaler, but no unmarshaler", remedy: "add the other method", affects: changesInRoundTrip})
	case needsBoth && !v.customDecoder:
		r.addUnreadable(v, flaw{problem: "has UnmarshalText, but no MarshalText", remedy: "add the other method", affects: changesInRoundTrip})
	default:
		v.customEncoder = v.customEncoder || marshals
		v.customDecoder = v.customDecoder || info.unmarshaler
		p.checkKind(r, v)
	}
}

func (r *roundTrip) addDroppedByEmbedding(v visit, dropped []field) {
	const remedy = "give the embedded field a name"
	for _, f := range dropped {
		r.flaws = append(r.flaws, flaw{
			index: f.index, problem: "is omitted, because its struct inherits the encoding of an embedded field",
			remedy: remedy, affects: hasData,
		})
	}
	r.addUnreadable(v, flaw{problem: "inherits the decoding of an embedded field", remedy: remedy, affects: failsToDecode})
}

func (p predictor) checkKind(r *roundTrip, v visit) {
	switch t := v.typ; t.Kind() {
	case reflect.Struct:
		p.checkStruct(r, v)
	case reflect.Pointer, reflect.Slice:
		v.addressable = true
		r.elem = p.predict(v.part(t.Elem()))
	case reflect.Array:
		r.elem = p.predict(v.part(t.Elem()))
	case reflect.Map:
		r.checkKeys(v)
		v.addressable = false
		r.elem = p.predict(v.part(t.Elem()))
	case reflect.Interface:
		r.mayFail = true
		r.dynamic = true
		if t.NumMethod() > 0 {
			r.addUnreadable(v, flaw{
				problem: "is an interface, which cannot be decoded", remedy: "store a string or a concrete type", affects: hasData,
			})
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		r.flaws = append(r.flaws, flaw{
			problem: "has no JSON encoding", remedy: `tag the field json:"-"`,
			affects: func(value reflect.Value) bool { return !v.customEncoder || hasData(value) },
		})
	default:
	}
}

// checkKeys does not trust a pair of text methods. encoding/json calls only UnmarshalText on a key that
// is a string, and two keys with the same text become one.
func (r *roundTrip) checkKeys(v visit) {
	key := v.typ.Key()
	switch {
	case implements[encoding.TextUnmarshaler](reflect.PointerTo(key)), marshalsText(key):
	case key.Kind() == reflect.String, isInteger(key.Kind()):
		return
	}
	r.addUnreadable(v, flaw{
		problem: "has a key that does not read back",
		remedy:  "use keys without text methods, or a struct with matching MarshalText and UnmarshalText",
		affects: losesKeys,
	})
}

func (p predictor) checkStruct(r *roundTrip, v visit) {
	t, info := v.typ, infoOf(v.typ)
	if r.checkOpaque(t, nil) {
		return
	}
	r.checkEmbedded(v)
	for _, f := range appendFields(nil, t, nil, nil) {
		isWinner := func(winner field) bool { return slices.Equal(winner.index, f.index) }
		hasWinner := func(winner field) bool { return winner.name == f.name }
		switch {
		case isLock(f.typ):
		case slices.ContainsFunc(info.fields, isWinner):
			part := v.part(f.typ)
			part.addressable = v.addressable || isBehindPointer(t, f.index)
			r.fields = append(r.fields, fieldRoundTrip{f, p.predict(part)})
		case !slices.ContainsFunc(info.fields, hasWinner):
			r.flaws = append(r.flaws, flaw{
				index: f.index, problem: "shares its JSON name with another field", remedy: "rename one in its tag", affects: hasData,
			})
		}
	}
}

// isBehindPointer reports whether a field of t is promoted through an embedded pointer.
func isBehindPointer(t reflect.Type, index []int) bool {
	for _, i := range index[:len(index)-1] {
		t = t.Field(i).Type
		if t.Kind() == reflect.Pointer {
			return true
		}
	}
	return false
}

func (r *roundTrip) checkEmbedded(v visit) {
	fields := infoOf(v.typ).fields
	for _, sf := range reflect.VisibleFields(v.typ) {
		if !sf.Anonymous {
			continue
		}
		inside := slices.IndexFunc(fields, func(f field) bool {
			return len(f.index) >= len(sf.Index) && slices.Equal(f.index[:len(sf.Index)], sf.Index)
		})
		switch stored := inside >= 0; {
		case stored && !sf.IsExported() && sf.Type.Kind() == reflect.Pointer:
			f := fields[inside]
			writesNull := len(f.index) == len(sf.Index) && !f.omitEmpty && !f.omitZero // it has a tag
			r.addUnreadable(v, flaw{
				index: sf.Index, problem: "is an embedded pointer to an unexported type", remedy: "embed the struct itself",
				affects: func(value reflect.Value) bool { return writesNull || !value.IsNil() },
			})
		case !stored && sf.IsExported() && len(sf.Index) == 1 && holdsData(sf):
			r.checkOpaque(indirect(sf.Type), sf.Index)
		}
	}
}

// checkOpaque adds a flaw if t, the type of the field with the given index, has an opaqueField.
func (r *roundTrip) checkOpaque(t reflect.Type, index []int) (opaque bool) {
	name := opaqueField(t)
	if name == "" {
		return false
	}
	r.flaws = append(r.flaws, flaw{
		index: index, problem: "has only unexported fields, such as " + name,
		remedy:  `export them, add MarshalJSON and UnmarshalJSON, or tag the field json:"-"`,
		affects: func(value reflect.Value) bool { return hasData(reflect.Indirect(value)) },
	})
	return true
}

// opaqueField returns the name of a field if t is a struct that has all its data in unexported fields,
// and otherwise "". Beside an exported field, those are taken for a cache.
func opaqueField(t reflect.Type) string {
	isData := func(f field) bool { return !isLock(f.typ) }
	if t.Kind() != reflect.Struct || slices.ContainsFunc(appendFields(nil, t, nil, nil), isData) {
		return ""
	}
	for sf := range t.Fields() {
		if !sf.IsExported() && holdsData(sf) {
			return sf.Name
		}
	}
	return ""
}

// droppedByEmbedding returns the fields that are lost because t inherits its encoding from another,
// embedded field.
func droppedByEmbedding(t reflect.Type) (dropped []field) {
	method, ok := decidingMethod(t)
	if !ok || t.Kind() != reflect.Struct || !isPromoted(method) {
		return nil
	}
	for sf := range t.Fields() {
		if m, _ := decidingMethod(indirect(sf.Type)); !sf.Anonymous || m.Name != method.Name {
			continue
		}
		for _, f := range infoOf(t).fields {
			if f.index[0] != sf.Index[0] && !isLock(f.typ) {
				dropped = append(dropped, f)
			}
		}
	}
	return dropped
}

func inheritsMarshalJSON(t reflect.Type) bool {
	method, ok := jsonMarshalMethod(t)
	return ok && isPromoted(method)
}

// decidingMethod returns the unmarshaler that the decoder prefers, or else the value's JSON marshaler.
// The names are constants, because the linker would otherwise keep all methods of the program.
func decidingMethod(t reflect.Type) (reflect.Method, bool) {
	if m, ok := reflect.PointerTo(t).MethodByName("UnmarshalJSONFrom"); ok {
		return m, true
	}
	if m, ok := reflect.PointerTo(t).MethodByName("UnmarshalJSON"); ok {
		return m, true
	}
	if m, ok := reflect.PointerTo(t).MethodByName("UnmarshalText"); ok {
		return m, true
	}
	return jsonMarshalMethod(t)
}

func holdsData(sf reflect.StructField) bool {
	return sf.Name != "_" && sf.Tag.Get("json") != "-" && sf.Type.Size() > 0 && !isLock(sf.Type)
}

func isLock(t reflect.Type) bool {
	t = indirect(t)
	return t.PkgPath() == "sync" && t.Kind() == reflect.Struct && t != reflect.TypeFor[sync.Map]()
}

func isInteger(k reflect.Kind) bool { return k >= reflect.Int && k <= reflect.Uintptr }

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
