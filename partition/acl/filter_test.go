package acl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilterSelectsLikeAclBindingFilter(t *testing.T) {
	entries := []Entry{allow(Read, "rides"), allow(All, "rides..."), deny(Read, "r...").from("::1"), allow(Write, "*").to(AnyUser), allow(Read, "g").on(Group)}
	for name, tt := range map[string]struct {
		edit func(*Filter)
		want []int // nil if the filter is invalid
	}{
		"any":           {func(*Filter) {}, []int{0, 1, 2, 3, 4}},
		"name":          {func(f *Filter) { f.Name = new("rides") }, []int{0, 1}},
		"match":         {func(f *Filter) { f.Name, f.Pattern = new("rides"), Match }, []int{0, 1, 2, 3}},
		"match all":     {func(f *Filter) { f.Pattern = Match }, []int{0, 1, 2, 3, 4}},
		"literal":       {func(f *Filter) { f.Name, f.Pattern = new("*"), Literal }, []int{3}},
		"prefixed":      {func(f *Filter) { f.Pattern = Prefixed }, []int{1, 2}},
		"type":          {func(f *Filter) { f.ResourceType = Group }, []int{4}},
		"principal":     {func(f *Filter) { f.Principal = new(AnyUser) }, []int{3}},
		"host":          {func(f *Filter) { f.Host = new("::1") }, []int{2}},
		"operation":     {func(f *Filter) { f.Operation = All }, []int{1}},
		"permission":    {func(f *Filter) { f.Permission = Deny }, []int{2}},
		"no type":       {func(f *Filter) { f.ResourceType = 0 }, nil},
		"no pattern":    {func(f *Filter) { f.Pattern = 0 }, nil},
		"no operation":  {func(f *Filter) { f.Operation = 0 }, nil},
		"no permission": {func(f *Filter) { f.Permission = 0 }, nil},
	} {
		f := Filter{ResourceType: AnyResourceType, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
		tt.edit(&f)
		var got []int
		for i, e := range entries {
			if f.Matches(e) {
				got = append(got, i)
			}
		}
		require.Equal(t, tt.want, got, name)
		require.Equal(t, tt.want == nil, f.Validate() != nil, name)
	}
}
