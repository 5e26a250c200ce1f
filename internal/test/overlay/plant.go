package overlay

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// selectorFile declares the selected bug in each package that has planted bugs. An edit may also
// call plantedProbe, which returns the original value, and prints "probe N" when it first differs
// from the changed one. It does not allocate, because some tests count allocations.
const selectorFile = `package %s

import (
	"os"
	"sync/atomic"
)

var plantedBug = os.Getenv(%q)

var plantedProbeFired [1 << 16]atomic.Bool

func plantedProbe[T comparable](n int, original, changed T) T {
	if original != changed && !plantedProbeFired[n].Swap(true) {
		println("probe", n)
	}
	return original
}
`

// plant returns the texts of all files that the edits change. Each function that a bug changes gets
// a copy with that change, which the original calls if the bug is selected:
//
//	func f(x int) int { if plantedBug == "7" { return f_bug7(x) }; return x + 1 }
//	func f_bug7(x int) int { return x - 1 }
//
// So bugs may overlap, but can only change the bodies of functions.
func plant(module string, common []Edit, bugs []Bug) (map[string]string, error) {
	texts, err := apply(module, common)
	if err != nil {
		return nil, err
	}
	p := planter{module: module, common: common, texts: texts, files: make(map[string]*plantedFile)}
	var errs []error
	for i, bug := range bugs {
		if err := p.add(i, bug.Edits); err != nil {
			errs = append(errs, fmt.Errorf("bug %q: %w", bug.Name, err))
		}
	}
	for name, f := range p.files {
		texts[name] = f.render()
		texts[path.Join(path.Dir(name), "planted_bug.go")] = fmt.Sprintf(selectorFile, f.syntax.Name.Name, selectorVariable)
	}
	return texts, errors.Join(errs...)
}

type planter struct {
	module string
	common []Edit
	texts  map[string]string // the files that the common edits have changed
	files  map[string]*plantedFile
}

func (p *planter) add(bug int, edits []Edit) error {
	texts, err := apply(p.module, slices.Concat(p.common, edits))
	if err != nil {
		return err
	}
	for name, text := range texts {
		if text == p.texts[name] {
			continue
		}
		f, err := p.file(name)
		if err != nil {
			return err
		}
		edited, err := parse(name, text)
		if err != nil {
			return err
		}
		if f.skeleton() != edited.skeleton() {
			return fmt.Errorf("%s changes outside of function bodies; put new declarations in the common edits", name)
		}
		for i, fn := range edited.funcs {
			if f.textOf(f.funcs[i]) != edited.textOf(fn) {
				call, decl := edited.copyFunc(fn, bug)
				f.calls[offset(f.funcs[i].Body.Lbrace)+1] += fmt.Sprintf(`if plantedBug == "%d" { %s };`, bug, call)
				f.copies += fmt.Sprintf("\n//line %s%s%d:%d\n%s\n", path.Base(name), copySuffix, bug, edited.lineOf(fn), decl)
			}
		}
	}
	return nil
}

func (p *planter) file(name string) (*plantedFile, error) {
	if f := p.files[name]; f != nil {
		return f, nil
	}
	text, edited := p.texts[name]
	if !edited {
		b, err := os.ReadFile(filepath.Join(p.module, name))
		if err != nil {
			return nil, err
		}
		text = string(b)
	}
	src, err := parse(name, text)
	if err != nil {
		return nil, err
	}
	p.files[name] = &plantedFile{source: src, calls: make(map[int]string)}
	return p.files[name], nil
}

// A plantedFile is a file without bugs, and the text to add to it.
type plantedFile struct {
	source
	calls  map[int]string // by offset; they contain no newline, so line numbers stay
	copies string
}

func (f *plantedFile) render() string {
	text := f.text
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(f.calls))) {
		text = text[:at] + f.calls[at] + text[at:]
	}
	return text + f.copies
}

// A source is a parsed file.
type source struct {
	text   string
	syntax *ast.File
	funcs  []*ast.FuncDecl
}

func parse(name, text string) (source, error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return source{}, err
	}
	s := source{text: text, syntax: syntax}
	for _, d := range syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			s.funcs = append(s.funcs, fn)
		}
	}
	return s, nil
}

// offset converts a position in the only file of a file set.
func offset(p token.Pos) int { return int(p) - 1 }

func (s source) textOf(n ast.Node) string { return s.text[offset(n.Pos()):offset(n.End())] }

func (s source) lineOf(n ast.Node) int { return 1 + strings.Count(s.text[:offset(n.Pos())], "\n") }

// skeleton returns the text without the bodies of functions.
func (s source) skeleton() string {
	var b strings.Builder
	from := 0
	for _, fn := range s.funcs {
		b.WriteString(s.text[from:offset(fn.Body.Pos())])
		from = offset(fn.Body.End())
	}
	return b.String() + s.text[from:]
}

// copyFunc returns a copy of fn under another name, and statements that delegate to that copy.
func (s source) copyFunc(fn *ast.FuncDecl, bug int) (call, decl string) {
	call = fmt.Sprintf("%s_bug%d", fn.Name.Name, bug)
	decl = call
	if param, arg := s.namedParams(fn.Recv); arg != "" {
		call, decl = arg+"."+call, "("+param+") "+decl
	}
	if params, args := s.namedParams(fn.Type.TypeParams); args != "" {
		call, decl = call+"["+args+"]", decl+"["+params+"]"
	}
	params, args := s.namedParams(fn.Type.Params)
	call += "(" + args + ")"
	decl = "func " + decl + "(" + params + ")" + s.text[offset(fn.Type.Params.End()):offset(fn.End())]
	if fn.Type.Results == nil {
		return call + "; return", decl
	}
	return "return " + call, decl
}

// namedParams returns the declarations of the parameters that a body can use, and the arguments
// that pass them on.
func (s source) namedParams(list *ast.FieldList) (params, args string) {
	if list == nil {
		return "", ""
	}
	var declared, passed []string
	for _, field := range list.List {
		for _, name := range field.Names {
			arg := name.Name
			if arg == "_" {
				continue
			}
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				arg += "..."
			}
			declared = append(declared, name.Name+" "+s.textOf(field.Type))
			passed = append(passed, arg)
		}
	}
	return strings.Join(declared, ", "), strings.Join(passed, ", ")
}
