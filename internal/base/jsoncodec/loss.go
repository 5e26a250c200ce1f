package jsoncodec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Encoder returns [Marshal] for values of type T. The result fails, and names the field, if a value
// would lose data or could not be decoded. It inspects only the parts of T that allow that.
func Encoder[T any]() func(T) ([]byte, error) {
	r := predictRoundTrip(visit{typ: reflect.TypeFor[T]()})
	if !r.mayLose {
		return func(v T) ([]byte, error) { return Marshal(v) }
	}
	return func(v T) ([]byte, error) { return r.marshal(reflect.TypeFor[T](), v) }
}

// marshal encodes a value of type t, which r describes.
func (r *roundTrip) marshal(t reflect.Type, value any) ([]byte, error) {
	v := reflect.ValueOf(value)
	if t.Kind() == reflect.Interface && v.IsValid() {
		v = v.Convert(t)
	}
	if loss := r.findLoss(v, 0); loss != nil && !loss.tooDeep { // otherwise Marshal describes the cycle
		return nil, loss
	}
	return Marshal(value)
}

// A lossError describes the first part of a value that would not read back.
type lossError struct {
	flaw
	typ     reflect.Type
	path    []string // the names of the fields that lead to the part, innermost first
	tooDeep bool     // the search has ended at maxDepth instead
}

func (e *lossError) Error() string {
	subject := e.typ.String()
	if len(e.path) > 0 {
		path := slices.Clone(e.path)
		slices.Reverse(path)
		subject = fmt.Sprintf("field %s (%s)", strings.Join(path, "."), subject)
	}
	return fmt.Sprintf("the value would not read back from JSON: %s %s; %s", subject, e.problem, e.remedy)
}

// findLoss returns nil if no flaw affects v, a value of the type that r describes.
func (r *roundTrip) findLoss(v reflect.Value, depth int) *lossError {
	if !r.mayLose || !v.IsValid() {
		return nil
	}
	if depth > maxDepth {
		return &lossError{tooDeep: true}
	}
	for _, f := range r.flaws {
		if loss := f.findLoss(v); loss != nil {
			return loss
		}
	}
	for _, f := range r.fields {
		part, err := v.FieldByIndexErr(f.index)
		if err != nil || !f.mayLose || f.omits(part) { // the error is a nil pointer to an embedded struct
			continue
		}
		if loss := f.findLoss(part, depth+1); loss != nil {
			loss.path = append(loss.path, v.Type().FieldByIndex(f.index).Name)
			return loss
		}
	}
	switch {
	case r.dynamic && !v.IsNil(): // the content is not decoded into its type, so only its encoding matters
		return predictRoundTrip(visit{typ: v.Elem().Type(), customDecoder: true}).findLoss(v.Elem(), depth+1)
	case r.elem == nil || !r.elem.mayLose:
	case v.Kind() == reflect.Pointer:
		return r.elem.findLoss(v.Elem(), depth+1)
	default:
		return r.elem.findLossInElements(v, depth+1)
	}
	return nil
}

// findLossInElements searches a list or a map, whose elements r describes.
func (r *roundTrip) findLossInElements(v reflect.Value, depth int) *lossError {
	if v.Kind() == reflect.Map {
		for entries := v.MapRange(); entries.Next(); {
			if loss := r.findLoss(entries.Value(), depth); loss != nil {
				return loss
			}
		}
		return nil
	}
	for i := range v.Len() {
		if loss := r.findLoss(v.Index(i), depth); loss != nil {
			return loss
		}
	}
	return nil
}

func (f flaw) findLoss(v reflect.Value) *lossError {
	if f.index == nil {
		if !f.affects(v) {
			return nil
		}
		return &lossError{flaw: f, typ: v.Type()}
	}
	if part, err := v.FieldByIndexErr(f.index); err == nil && f.affects(part) {
		return &lossError{flaw: f, typ: part.Type(), path: []string{v.Type().FieldByIndex(f.index).Name}}
	}
	return nil
}

// hasData reports whether v differs from its zero value in more than a lock or an empty collection.
func hasData(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Invalid:
		return false
	case reflect.Map, reflect.Slice:
		return v.Len() > 0
	case reflect.Interface: // a nil pointer is stored as null
		return !v.IsNil() && (v.Elem().Kind() != reflect.Pointer || !v.Elem().IsNil())
	case reflect.Struct:
		for sf, part := range v.Fields() {
			if holdsData(sf) && hasData(part) {
				return true
			}
		}
		return false
	default:
		return !v.IsZero()
	}
}

// tryRoundTrip returns the result of encoding and decoding v, and whether both have succeeded.
func tryRoundTrip(v reflect.Value) (decoded reflect.Value, ok bool) {
	encoded, err := encode(v, 0)
	target := reflect.New(v.Type())
	return target.Elem(), err == nil && json.Unmarshal(encoded, target.Interface()) == nil
}

func failsToDecode(v reflect.Value) bool {
	_, ok := tryRoundTrip(v)
	return !ok
}

func changesInRoundTrip(v reflect.Value) bool {
	decoded, ok := tryRoundTrip(v)
	return !ok || !v.CanInterface() || !reflect.DeepEqual(decoded.Interface(), v.Interface())
}

// losesKeys reports whether a key of the map v is rejected, changed, or merged with another one.
func losesKeys(v reflect.Value) bool {
	keyType := v.Type().Key()
	setType := reflect.MapOf(keyType, reflect.TypeFor[bool]())
	keys := reflect.Zero(setType)
	if !v.IsNil() {
		keys = reflect.MakeMapWithSize(setType, v.Len())
	}
	for key := range v.Seq() {
		keys.SetMapIndex(key, reflect.ValueOf(true))
	}
	decoded, ok := tryRoundTrip(keys)
	if !ok || decoded.Len() != keys.Len() {
		return true
	}
	// Other keys, such as times, may be equivalent without being equal.
	mustBeEqual := isScalar(keyType.Kind()) || len(droppedByEmbedding(keyType)) > 0
	return mustBeEqual && !reflect.DeepEqual(decoded.Interface(), keys.Interface())
}
