package api

import (
	"fmt"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
)

// An apiCollector collects the entries that describe an exported API.
type apiCollector struct {
	exportedTypeNames       map[*types.TypeName]string // the exported name under which users know each type of this module
	apiEntries              map[string]bool            // true if a new release promises the entry, false if it merely holds
	typesUsedByValue        map[string]bool            // types that the API passes or stores without a pointer
	typesWithPointerMethods map[string]bool            // types with methods that need a pointer
	unexportedFieldCounts   map[string]int             // number of unexported fields in each struct that also has exported ones
	seenTypes               map[*types.TypeName]bool
	pendingTypes            []*types.Named // types of this module that are reachable from the API and not yet described
}

// exportedAPI describes the promised packages of src, and the types that they reach, in entries of
// the form "KIND NAME [DETAILS]". A type with several exported names is listed under the first one
// that public accepts.
func exportedAPI(src *moduleSource, public func(name string) bool) map[string]bool {
	r := &apiCollector{
		exportedTypeNames: make(map[*types.TypeName]string), apiEntries: make(map[string]bool), seenTypes: make(map[*types.TypeName]bool),
		typesUsedByValue: make(map[string]bool), typesWithPointerMethods: make(map[string]bool), unexportedFieldCounts: make(map[string]int),
	}
	var packages []*types.Package
	for _, name := range slices.Sorted(maps.Keys(src.files)) {
		if isPromisedPackage("samsa" + strings.TrimPrefix(name, ownModule)) {
			pkg, _ := src.Import(name)
			packages = append(packages, pkg)
		}
	}
	for _, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			tn, ok := pkg.Scope().Lookup(name).(*types.TypeName)
			if full := shortImportPath(pkg) + "." + name; ok && tn.Exported() && public(full) {
				if named, ok := types.Unalias(tn.Type()).(*types.Named); ok && r.exportedTypeNames[named.Obj()] == "" {
					r.exportedTypeNames[named.Obj()] = full
				}
			}
		}
	}
	for _, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				r.recordObject(shortImportPath(pkg)+"."+name, obj)
			}
		}
	}
	for len(r.pendingTypes) > 0 {
		next := r.pendingTypes[0]
		r.pendingTypes = r.pendingTypes[1:]
		r.recordType(r.namedTypeString(next), next)
	}
	for name, n := range r.unexportedFieldCounts { // Unexported fields break comparisons with a struct literal.
		r.apiEntries[fmt.Sprintf("unexported-fields %s %d", name, n)] = n == 0 || r.typesUsedByValue[name] && !r.typesWithPointerMethods[name]
	}
	return r.apiEntries
}

// resolveGenericAlias returns the generic type G for an alias of the form A[P, Q] = G[P, Q], which
// can be used wherever G can. It returns any other type unchanged.
func resolveGenericAlias(t types.Type) types.Type {
	alias, ok := t.(*types.Alias)
	if !ok || alias.TypeParams().Len() == 0 {
		return t
	}
	target, ok := types.Unalias(t).(*types.Named)
	if !ok || target.TypeArgs().Len() != alias.TypeParams().Len() {
		return t
	}
	for i := range target.TypeArgs().Len() {
		param := alias.TypeParams().At(i)
		if target.TypeArgs().At(i) != param || !types.Identical(param.Constraint(), target.TypeParams().At(i).Constraint()) {
			return t
		}
	}
	return target.Origin()
}

func (r *apiCollector) recordObject(name string, obj types.Object) {
	switch obj := obj.(type) {
	case *types.TypeName:
		r.addAPIEntry("type %s is %s", name, r.referencedTypeString(resolveGenericAlias(obj.Type())))
	case *types.Const:
		r.addAPIEntry("const %s %s = %s", name, r.typeString(obj.Type()), obj.Val().ExactString())
	case *types.Var:
		r.addAPIEntry("var %s %s", name, r.typeString(obj.Type()))
	case *types.Func:
		r.addAPIEntry("func %s %s", name, r.typeString(obj.Type()))
	}
}

func (r *apiCollector) addAPIEntry(format string, args ...any) {
	r.apiEntries[fmt.Sprintf(format, args...)] = true
}

// recordType records the fields and methods of a type.
func (r *apiCollector) recordType(name string, t *types.Named) {
	if t.TypeParams().Len() > 0 {
		r.addAPIEntry("generic %s %s", name, r.typeParamsString(t.TypeParams()))
	}
	switch under := t.Underlying().(type) {
	case *types.Interface:
		// A single entry lists all methods, so that adding one fails the test, unless users cannot
		// implement the interface.
		sealed := slices.ContainsFunc(slices.Collect(under.Methods()), func(m *types.Func) bool { return !m.Exported() })
		r.apiEntries[fmt.Sprintf("interface %s %s", name, r.typeString(under))] = !sealed
		for m := range under.Methods() {
			if sealed && m.Exported() {
				r.addAPIEntry("method %s.%s %s", name, m.Name(), r.typeString(m.Type()))
			}
		}
		return
	case *types.Struct:
		r.addAPIEntry("struct %s", name)
		r.recordFields(name, under)
		r.recordUnkeyedLiteral(name, under)
		if n := len(slices.DeleteFunc(slices.Collect(under.Fields()), (*types.Var).Exported)); n < under.NumFields() {
			r.unexportedFieldCounts[name] = n
		}
	default:
		r.addAPIEntry("kind %s %s", name, r.typeString(under))
	}
	direct, byValue := types.NewMethodSet(t), true
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if !m.Obj().Exported() {
			continue
		}
		receiver := name
		if direct.Lookup(m.Obj().Pkg(), m.Obj().Name()) == nil {
			receiver, byValue = "*"+name, false
		}
		if isDocumentedMethod(t, name, m.Obj().Name()) {
			r.addAPIEntry("method %s.%s %s", receiver, m.Obj().Name(), r.typeString(m.Type()))
		}
	}
	if types.Comparable(t) {
		r.addAPIEntry("comparable %s", name)
	}
	r.typesWithPointerMethods[name] = !byValue
}

// isDocumentedMethod reports whether the promised packages document a method of t. Package
// documentation shows the methods of a package's own types, but not those behind an alias or a field.
func isDocumentedMethod(t *types.Named, typeName, method string) bool {
	return isPromisedPackage(shortImportPath(t.Obj().Pkg())) ||
		method == "String" ||
		slices.Contains(documentedEngineMethods, typeName+"."+method)
}

// recordUnkeyedLiteral records the fields of a struct that programs are likely to build without
// naming them: one with one or two fields, all exported.
func (r *apiCollector) recordUnkeyedLiteral(name string, s *types.Struct) {
	var fields []string
	for f := range s.Fields() {
		if f.Exported() {
			fields = append(fields, f.Name())
		}
	}
	entry := fmt.Sprintf("unkeyed-literal %s {%s}", name, strings.Join(fields, ", "))
	isSmall := len(fields) == 1 || len(fields) == 2
	r.apiEntries[entry] = isSmall && len(fields) == s.NumFields()
}

func (r *apiCollector) recordFields(of string, s *types.Struct) {
	for f := range s.Fields() {
		under, isStruct := f.Type().Underlying().(*types.Struct)
		switch {
		case f.Exported() && f.Embedded():
			r.addAPIEntry("embedded %s.%s %s", of, f.Name(), r.typeString(f.Type()))
		case f.Exported():
			r.addAPIEntry("field %s.%s %s", of, f.Name(), r.typeString(f.Type()))
		case f.Embedded() && isStruct:
			r.recordFields(of, under)
		}
	}
}

// typeString formats a type without the names of parameters, and marks the named types in it as
// used by value.
func (r *apiCollector) typeString(t types.Type) string {
	switch t := t.(type) {
	case *types.Alias:
		return r.typeString(types.Unalias(t))
	case *types.Named:
		name := r.namedTypeString(t)
		r.typesUsedByValue[name] = true
		return name
	case *types.Pointer:
		return "*" + r.referencedTypeString(t.Elem())
	case *types.Slice:
		return "[]" + r.typeString(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), r.typeString(t.Elem()))
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", r.typeString(t.Key()), r.typeString(t.Elem()))
	case *types.Chan:
		return [...]string{"chan ", "chan<- ", "<-chan "}[t.Dir()] + r.typeString(t.Elem())
	case *types.Signature:
		params := r.tupleString(t.Params())
		if t.Variadic() {
			params += "..."
		}
		return fmt.Sprintf("func%s(%s) (%s)", r.typeParamsString(t.TypeParams()), params, r.tupleString(t.Results()))
	case *types.Interface:
		var methods []string
		for m := range t.Methods() {
			if m.Exported() {
				methods = append(methods, m.Name()+" "+r.typeString(m.Type()))
			} else {
				methods = append(methods, "unexported")
			}
		}
		slices.Sort(methods)
		return "{" + strings.Join(methods, "; ") + "}"
	}
	return t.String()
}

// referencedTypeString is like typeString, but does not count as a use of the type by value.
func (r *apiCollector) referencedTypeString(t types.Type) string {
	if named, ok := types.Unalias(t).(*types.Named); ok {
		return r.namedTypeString(named)
	}
	return r.typeString(t)
}

func (r *apiCollector) typeParamsString(list *types.TypeParamList) (text string) {
	for p := range list.TypeParams() {
		text += fmt.Sprintf("[%s %s]", p, p.Constraint())
	}
	return text
}

func (r *apiCollector) tupleString(list *types.Tuple) string {
	var all []string
	for v := range list.Variables() {
		all = append(all, r.typeString(v.Type()))
	}
	return strings.Join(all, ", ")
}

func (r *apiCollector) namedTypeString(t *types.Named) string {
	obj := t.Obj()
	name := r.exportedTypeNames[obj]
	switch {
	case obj.Pkg() == nil:
		return obj.Name()
	case name == "":
		name = shortImportPath(obj.Pkg()) + "." + obj.Name()
	}
	if strings.HasPrefix(obj.Pkg().Path()+"/", ownModule+"/") && !r.seenTypes[obj] {
		r.seenTypes[obj] = true
		r.pendingTypes = append(r.pendingTypes, t.Origin())
	}
	var args []string
	for arg := range t.TypeArgs().Types() {
		args = append(args, r.typeString(arg))
	}
	if len(args) > 0 {
		name += "[" + strings.Join(args, ", ") + "]"
	}
	return name
}

// shortImportPath returns the import path of pkg, with the path of this module shortened to
// "samsa".
func shortImportPath(pkg *types.Package) string {
	if rest, ours := strings.CutPrefix(pkg.Path(), ownModule); ours {
		return path.Join("samsa", rest)
	}
	return pkg.Path()
}
