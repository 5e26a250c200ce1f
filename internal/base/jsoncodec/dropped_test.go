package jsoncodec

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	audit   struct{ By string }
	item    struct{ Price int }
	account struct {
		audit
		Total int
		Note  string `json:"note,omitempty"`
		Cache int    `json:"-"`
		Main  item
		List  []item           `json:",omitempty"`
		Items map[string]*item `json:",omitempty"`
		Label label            `json:",omitzero"`
		Spare item             `json:",omitzero"`
		Pair  [2]item          `json:",omitzero"`
		Gift  *item
	}
)

func TestDroppedNamesTheMembersThatTheTypeLoses(t *testing.T) {
	typ := reflect.TypeFor[account]()
	for stored, want := range map[string][]string{
		`{"Total":1,"Tips":5,"Cache":1}`:                  {"Cache", "Tips"},
		`{"total":1,"BY":"ann","note":"cleared"}`:         nil,
		`{"Total":1,"total":2}`:                           {"total"},
		`{"a":0,"b":"","c":null,"d":[],"e":{},"f":false}`: nil,
		`{"Kept":1}`:                                           nil,
		`{"main":{"Price":1,"Tax":2}}`:                         {"main.Tax"},
		`{"List":[{"Price":1},{"Tax":2},{"Tax":3}]}`:           {"List.*.Tax"},
		`{"Items":{"ann":{"Tax":2},"bob":{"Tax":3},"c":null}}`: {"Items.*.Tax"},
		`{"Label":{"Text":"a","Color":"red"}}`:                 {"Label.Color"},
		`{"Spare":{"Price":0,"Tax":2}}`:                        {"Spare.Tax"},
		`{"Pair":[{"Tax":2}]}`:                                 {"Pair.*.Tax"},
		`{"Label":{"Text":""}}`:                                nil,
	} {
		var value account
		require.NoError(t, json.Unmarshal([]byte(stored), &value))
		reencoded, err := Marshal(value)
		require.NoError(t, err)
		require.Equal(t, want, Dropped(typ, []byte(stored), reencoded, []byte(`{"Total":9,"Kept":1}`)), stored)
	}
	require.Nil(t, Dropped(typ, []byte(`{"Tips":5}`), []byte(`{}`), []byte("\x08\x01")))
}

func TestDroppedHidesMapKeysInsideLists(t *testing.T) {
	stored := []byte(`[{"ann":{"Tax":2}}]`)
	reencoded := []byte(`[{"ann":{"Price":0}}]`)
	for _, value := range []any{[]map[string]item{}, [1]map[string]item{}} {
		require.Equal(t, []string{"*.*.Tax"}, Dropped(reflect.TypeOf(value), stored, reencoded, reencoded), "%T", value)
	}
}

func TestDroppedByMergeNamesOnlyUnintendedLosses(t *testing.T) {
	const stored = `{"Main":{"Tax":1},"List":[{"Tax":2}],"Items":{"ann":{"Tax":3}},"Label":{"Text":"a","Color":"red"}}`
	typ := reflect.TypeFor[account]()
	reencoded := reencode(typ, []byte(stored))
	require.Equal(t, []string{"Label.Color"}, DroppedByMerge(typ, []byte(stored), reencoded, []byte(`{"Main":{"Tax":1},"Label":{"Text":"a"}}`)))
	require.Equal(t, []string{"Label.Color", "Main.Tax"}, DroppedByMerge(typ, []byte(stored), reencoded, []byte(`{"Main":{}}`)))
}

func TestDroppedByMergeDecodesValuesOnlyIfAMemberMayBeLost(t *testing.T) {
	typ := reflect.TypeFor[account]()
	for _, c := range []struct {
		stored, merged string
		want           []string
	}{
		{`{"New":1,"Main":{"Tax":1}}`, `{"Main":{"Tax":1},"New":1}`, nil},
		{`{"List":[{"Tax":1}]}`, `{}`, nil},
		{`{"New":1,"Label":{"Text":"a"}}`, `{"Label":{"Text":"b"},"New":1}`, nil},
		{`{"New":1,"Label":{"Text":"a","Color":"red"}}`, `{"Label":{"Text":"a"},"New":1}`, []string{"Label.Color"}},
		{`{"List":[{"Tax":1}],"New":1}`, `{"List":[{"Tax":1}]}`, []string{"New"}},
		{`{"Total":1,"total":2}`, `{"Total":2}`, []string{"total"}},
	} {
		stored, merged := []byte(c.stored), []byte(c.merged)
		reencoded := reencode(typ, stored)
		require.Equal(t, c.want, DroppedByMerge(typ, stored, reencoded, merged), c.stored)
		require.Equal(t, c.want == nil, keepsEverything(typ, stored, reencoded, merged), c.stored)
	}
}

func TestDroppedLimitsTheLengthOfPaths(t *testing.T) {
	stored, updated := nestedValues(1000)
	paths := Dropped(reflect.TypeFor[olderTree](), stored, updated, updated)
	require.Contains(t, paths, strings.Repeat("List.*.", 20)+"New")
	for _, path := range paths {
		require.Less(t, len(path), maxPrefixBytes+10)
	}
}
