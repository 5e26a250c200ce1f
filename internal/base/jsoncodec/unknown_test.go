package jsoncodec

import (
	"encoding/json"
	"reflect"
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
	}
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
	} {
		got, err := KeepUnknown(reflect.TypeOf(c.value), []byte(c.stored), []byte(c.updated))
		require.NoError(t, err)
		require.Equal(t, c.want, string(got))
	}
	migrated, err := KeepUnknown(reflect.TypeFor[account](), []byte(`7`), []byte(`{}`))
	require.NoError(t, err)
	require.Equal(t, `{}`, string(migrated))
	_, err = KeepUnknown(reflect.TypeFor[account](), []byte(`{}`), []byte(`[]`))
	require.ErrorContains(t, err, "no JSON object")
}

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
