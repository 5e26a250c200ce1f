package jsoncodec

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestKeepUnknownAddsOnlyMembersWithoutAField(t *testing.T) {
	for _, c := range []struct {
		value                 any
		stored, updated, want string
	}{
		{account{}, `{"Total":1,"z":12345678901234567890,"\"<":{"a":[1]}}`, `{"Total":2}`, `{"Total":2,"\"<":{"a":[1]},"z":12345678901234567890}`},
		{account{}, `{"TOTAL":1,"by":"ann","NOTE":"cleared"}`, `{"Total":2}`, `{"Total":2}`},
		{account{}, `{"Cache":1,"audit":2}`, `{}`, `{"Cache":1,"audit":2}`},
		{account{}, `null`, `{"Total":2}`, `{"Total":2}`},
		{&account{}, `{"New":1}`, `{}`, `{"New":1}`},
		{&account{}, `{"New":1}`, `null`, `null`},
		{map[string]int{}, `{"deleted":1}`, `{}`, `{}`},
		{label{}, `{"Former":"a"}`, `{"Text":"a"}`, `{"Text":"a"}`},
		{1, ` 1`, `2`, `2`},

		// nested values
		{account{}, " {\n\"m\\u0061in\" : { \"Tax\" : \"}\\\\\" } } ", `{"Main":{"Price":1}}`, `{"Main":{"Price":1,"Tax":"}\\"}}`},
		{account{}, `{"Gift":{"Tax":1}}`, `{"Gift":{"Price":1}}`, `{"Gift":{"Price":1,"Tax":1}}`},
		{account{}, `{"Gift":{"Tax":1}}`, `{"Gift":null}`, `{"Gift":null}`},
		{account{}, `{"Items":{"a":{"Tax":1},"A":{"Tax":2}}}`, `{"Items":{"A":{},"b":{}}}`, `{"Items":{"A":{"Tax":2},"b":{}}}`},
		{account{}, `{"Items":{"a":{"Tax":1}},"List":[{"Tax":2}]}`, `{}`, `{}`},
		{account{}, `{"Spare":{"Price":1,"Tax":1}}`, `{}`, `{}`},
		{account{}, `{"Spare":{"Price":0,"Tax":1}}`, `{}`, `{"Spare":{"Price":0,"Tax":1}}`},
		{account{}, `{"Spare":{"Tax":1}}`, `{"Spare":{"Price":1}}`, `{"Spare":{"Price":1,"Tax":1}}`},
		{[2]item{}, `[{"Tax":1}]`, `[{"Price":0},{"Price":1}]`, `[{"Price":0,"Tax":1},{"Price":1}]`},
		{[1]item{}, `[{"Tax":1},{"Tax":2}]`, `[{"Price":0}]`, `[{"Price":0,"Tax":1}]`},

		// a codec with its own Encode or Decode
		{account{}, `7`, `{}`, `{}`},
		{account{}, `{"New":1}`, `[]`, `[]`},
		{account{}, `{"New":1}`, "\x08\x01", "\x08\x01"},
		{account{}, "\x08\x01", `{}`, `{}`},
		{account{}, `{"version":1}`, `{"version":2}`, `{"version":2}`},
		{account{}, `{"Total":"1","Spare":{"Price":1,"Tax":1},"New":1}`, `{"Total":1}`, `{"Total":1,"New":1}`},
	} {
		got := mustKeepUnknown(t, reflect.TypeOf(c.value), []byte(c.stored), []byte(c.updated))
		require.Equal(t, c.want, string(got), c.stored)
	}
}

// The notation "a1" stands for an element whose known field is "a", and whose unknown one is "1".
func TestKeepUnknownPairsTheElementsOfAList(t *testing.T) {
	const fails = "!"
	type element struct{ Known string }
	list := func(elements string) []byte {
		var objects []string
		for e := range strings.FieldsSeq(elements) {
			object := fmt.Sprintf(`{"Known":%q`, e[:1])
			if len(e) > 1 {
				object += `,"New":` + e[1:]
			}
			objects = append(objects, object+"}")
		}
		return []byte("[" + strings.Join(objects, ",") + "]")
	}
	for name, c := range map[string]struct{ stored, updated, want string }{
		"append":                  {"a1 b2", "a b c", "a1 b2 c"},
		"prepend":                 {"a1 b2", "c a b", "c a1 b2"},
		"remove":                  {"a1 b2 c3", "a c", "a1 c3"},
		"sort":                    {"c1 a2 b3", "a b c", "a2 b3 c1"},
		"change":                  {"a1 b2", "a x", fails},
		"change and append":       {"a1 b2", "a x c", fails},
		"change and remove":       {"a1 b2", "x", fails},
		"slide":                   {"a1 b2", "b c", fails},
		"change one without":      {"a1 b", "a x", "a1 x"},
		"change an empty one":     {`a0 b0.0 cnull dfalse e"" f[] g{} h"0001-01-01T00:00:00Z"`, "x", "x"},
		"change a list of zeros":  {"a[0]", "x", fails},
		"change an object":        {`a{"k":0}`, "x", fails},
		"copy":                    {"a1", "a a", "a1 a"},
		"change one of two equal": {"a1 a2 b3", "x a b", fails},
		"remove one of two equal": {"a1 b2 a3", "b a", "b2 a3"},
		"move two equal":          {"a1 a2 b3", "c d a a e b", "c d a1 a2 e b3"},
		"clear":                   {"a1", "", ""},
	} {
		got, err := KeepUnknown(reflect.TypeFor[[]element](), list(c.stored), list(c.updated))
		if c.want == fails {
			require.Equal(t, &ChangedElementError{Field: "*.New"}, err, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, string(list(c.want)), string(got), name)
	}

	// The stored elements lack a field that this build has, and spell another one differently.
	type priced struct {
		Price float64
		Count int
	}
	got := mustKeepUnknown(t, reflect.TypeFor[[]priced](), []byte(`[{"Price":1},{"price":2.0,"Tax":2}]`), []byte(`[{"Price":2,"Count":0}]`))
	require.Equal(t, `[{"Price":2,"Count":0,"Tax":2}]`, string(got))
}

func TestChangedElementErrorHasThePathOfTheField(t *testing.T) {
	stored := `{"ID":1,"Child":{"Map":{"ann":{"List":[{"ID":2,"Old":0,"Child":{"ID":3,"List":[{"New":"a"}]}}]}}}}`
	updated := `{"ID":1,"Child":{"Map":{"ann":{"List":[{"ID":4}]}}}}`
	_, err := KeepUnknown(reflect.TypeFor[olderTree](), []byte(stored), []byte(updated))
	require.ErrorContains(t, err, "field Child.Map.*.List.*.Child.List.*.New;")
}

func mustKeepUnknown(t require.TestingT, typ reflect.Type, stored, updated []byte) []byte {
	merged, err := KeepUnknown(typ, stored, updated)
	require.NoError(t, err)
	return merged
}

type (
	olderTree struct {
		ID    int
		Child *olderTree           `json:",omitempty"`
		List  []olderTree          `json:",omitempty"`
		Map   map[string]olderTree `json:",omitempty"`
	}
	newerTree struct {
		ID    int
		New   string               `json:",omitempty"`
		Child *newerTree           `json:",omitempty"`
		List  []newerTree          `json:",omitempty"`
		Map   map[string]newerTree `json:",omitempty"`
	}
)

// A treeEditor generates and changes trees whose IDs are unique.
type treeEditor struct {
	*rapid.T
	lastID     int
	entersList bool // the edit may have changed an element
}

func (e *treeEditor) upTo(n int) int { return rapid.IntRange(0, n).Draw(e.T, "choice") }

func (e *treeEditor) nextID() int {
	e.lastID++
	return e.lastID
}

func (e *treeEditor) generate(depth int) newerTree {
	tree := newerTree{ID: e.nextID(), New: rapid.StringN(0, 3, -1).Draw(e.T, "new"), Map: make(map[string]newerTree)}
	for range e.upTo(depth) {
		tree.List = append(tree.List, e.generate(depth-1))
	}
	for range e.upTo(depth) {
		tree.Map[rapid.StringN(0, 2, -1).Draw(e.T, "key")] = e.generate(depth - 1)
	}
	if e.upTo(depth) > 0 {
		tree.Child = new(e.generate(depth - 1))
	}
	return tree
}

// edit changes only the fields that olderTree has. It either changes the elements of a list, or moves them.
func (e *treeEditor) edit(tree *newerTree) {
	switch e.upTo(7) {
	case 0:
		tree.ID = e.nextID()
	case 1:
		tree.Child = nil
	case 2:
		tree.List = rapid.Permutation(append(tree.List, newerTree{ID: e.nextID()})).Draw(e.T, "order")
	case 3:
		tree.List = rapid.Permutation(tree.List).Draw(e.T, "order")[:e.upTo(len(tree.List))]
	case 4:
		for key, entry := range tree.Map {
			if entry.ID%2 == 0 {
				delete(tree.Map, key)
			}
		}
	default:
		for i := range tree.List {
			e.entersList = true
			e.edit(&tree.List[i])
		}
		for _, key := range slices.Sorted(maps.Keys(tree.Map)) {
			entry := tree.Map[key]
			e.edit(&entry)
			tree.Map[key] = entry
		}
		if tree.Child != nil {
			e.edit(tree.Child)
		}
	}
}

func recode[T any](t require.TestingT, encoded []byte) []byte {
	var value T
	require.NoError(t, json.Unmarshal(encoded, &value))
	return mustMarshal(t, value)
}

func mustMarshal(t require.TestingT, value any) []byte {
	encoded, err := Marshal(value)
	require.NoError(t, err)
	return encoded
}

func TestUpdateOfAnOlderBuildEqualsThatOfANewerOneOrFails(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := treeEditor{T: t}
		tree := e.generate(3)
		stored := mustMarshal(t, tree)
		e.edit(&tree)
		want := mustMarshal(t, tree)
		merged, err := KeepUnknown(reflect.TypeFor[olderTree](), stored, recode[olderTree](t, want))
		if err != nil {
			require.True(t, e.entersList, "only a changed element may fail: %v", err)
			return
		}
		require.Equal(t, string(want), string(recode[newerTree](t, merged)))
	})
}

// Whatever is stored, the build that has made the update reads exactly that.
func FuzzKeepUnknown(f *testing.F) {
	f.Add(`{"id":1,"a":[{"b":"\""}],"List":[{"c":1e9},{"ID":2}],"Map":{"\u0061":{"d":null}}}`, `{"List":[{"ID":2},{}],"Map":{"a":{}}}`)
	f.Add(`{"Child":{"a":1},"child":{"ID":1},"List":{"a":1},"Map":[{"a":1}]}`, `{"ID":3}`)
	f.Add(`{"List":[{"a":1}],"list":[]`, `{}`)
	f.Fuzz(func(t *testing.T, stored, update string) {
		var value olderTree
		if json.Unmarshal([]byte(update), &value) != nil {
			t.Skip()
		}
		updated := mustMarshal(t, value)
		merged, err := KeepUnknown(reflect.TypeFor[olderTree](), []byte(stored), updated)
		if err != nil {
			require.ErrorAs(t, err, new(*ChangedElementError))
			return
		}
		require.Equal(t, string(updated), string(recode[olderTree](t, merged)))
	})
}

// nestedValues returns lists of the given depth with an unknown field on each level, and an update of
// the outermost ID.
func nestedValues(depth int) (stored, updated []byte) {
	end := strings.Repeat("]}", depth)
	stored = []byte(strings.Repeat(`{"ID":1,"New":"a","List":[`, depth) + `{"ID":1}` + end)
	updated = []byte(`{"ID":2,"List":[` + strings.Repeat(`{"ID":1,"List":[`, depth-1) + `{"ID":1}` + end)
	return stored, updated
}

func TestKeepUnknownAllocatesInProportionToTheDepth(t *testing.T) {
	allocated := func(depth int) uint64 {
		stored, updated := nestedValues(depth)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		merged := mustKeepUnknown(t, reflect.TypeFor[olderTree](), stored, updated)
		runtime.ReadMemStats(&after)
		require.Len(t, merged, len(stored))
		return after.TotalAlloc - before.TotalAlloc
	}
	require.Less(t, allocated(4000), 20*allocated(400))
}

func TestKeepUnknownBuildsNoTreeOfPartsWithoutUnknownMembers(t *testing.T) {
	tree := newerTree{Child: &newerTree{List: make([]newerTree, 1000)}}
	updated := mustMarshal(t, tree)
	tree.New = "a"
	stored := mustMarshal(t, tree)
	require.Less(t, testing.AllocsPerRun(10, func() { mustKeepUnknown(t, reflect.TypeFor[olderTree](), stored, updated) }), 100.0)
}

func TestKeepUnknownReturnsTheUpdateItselfIfNothingIsUnknown(t *testing.T) {
	_, value := nestedValues(3)
	updated := slices.Clone(value)
	require.Same(t, &updated[0], &mustKeepUnknown(t, reflect.TypeFor[olderTree](), value, updated)[0])
}

func BenchmarkKeepUnknown(b *testing.B) {
	run := func(name string, stored, updated []byte) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(stored)))
			b.ReportAllocs()
			for b.Loop() {
				mustKeepUnknown(b, reflect.TypeFor[olderTree](), stored, updated)
			}
		})
	}
	for _, size := range []int{40, 400, 4000} {
		stored, updated := nestedValues(size)
		run(fmt.Sprint("depth=", size), stored, updated)

		var tree newerTree
		for id := range size {
			tree.List = append(tree.List, newerTree{ID: id, New: "a"})
		}
		stored = mustMarshal(b, tree)
		slices.Reverse(tree.List)
		updated = recode[olderTree](b, mustMarshal(b, tree))
		run(fmt.Sprint("length=", size), stored, updated)
		run(fmt.Sprint("nothing_unknown/length=", size), updated, updated)
	}
}
