package deploy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
)

const storedProcess = `samsa-descriptor:{"kind":"process","inputs":["orders","refunds"],"state":"totals","expiry_ns":3600000000000}`

func TestDescriptorKeepsItsStoredForm(t *testing.T) {
	want := Descriptor{Name: "billing", Kind: Process, Inputs: []string{"orders", "refunds"}, State: "totals", Expiry: time.Hour}
	require.Equal(t, storedProcess, want.Encode())
	got, ok := Parse("billing", strings.Replace(storedProcess, "{", `{"later":1,`, 1))
	require.True(t, ok)
	require.Equal(t, want, got)
	require.Equal(t, "samsa-retired:h1", Retire("h1"))
}

func TestDescriptorOmitsInputsThatDoNotFit(t *testing.T) {
	d := Descriptor{Kind: Handler, State: "totals", Inputs: slices.Repeat([]string{"orders"}, offsets.MaxMetadata)}
	got, _ := Parse("", d.Encode())
	require.Equal(t, Descriptor{Kind: Handler, State: "totals"}, got)
}

func FuzzStoredDescriptorNeverStopsHandlers(f *testing.F) {
	f.Add(storedProcess)
	f.Add(`samsa-descriptor:{"kind":"later"}`)
	f.Fuzz(func(t *testing.T, metadata string) {
		former, ok := Parse("billing", metadata)
		if ok {
			current := Descriptor{Name: "billing", Kind: Handler, Inputs: []string{"orders"}}
			require.NoError(t, Change{Former: former, Current: current}.Check())
			require.Empty(t, Change{Former: former, Current: former}.Warnings())
		}
	})
}

func TestWarningsOfADeployAndItsRollback(t *testing.T) {
	warnings := func(former, current Descriptor) string {
		var names []string
		for _, v := range (Change{Former: former, Current: current}).Warnings() {
			names = append(names, v.Rule)
		}
		return strings.Join(names, ", ")
	}
	for _, c := range []struct {
		first, second    Descriptor
		deploy, rollback string
	}{
		{Descriptor{}, Descriptor{State: "a"}, "", "state removed"},
		{Descriptor{State: "a"}, Descriptor{State: "b"}, "state renamed", "state renamed"},
		{Descriptor{Inputs: []string{"a"}}, Descriptor{Inputs: []string{"a", "b"}}, "", "input removed"},
		{Descriptor{Inputs: []string{"a.b"}}, Descriptor{Inputs: []string{"a.*"}}, "", "input removed"},
		{Descriptor{State: "a"}, Descriptor{State: "a", Expiry: 1}, "expiry added", ""},
		{Descriptor{State: "a", Expiry: 1}, Descriptor{State: "a", Expiry: 2}, "", ""},
		{Descriptor{Kind: Handler, State: "a"}, Descriptor{Kind: Process, State: "b"}, "state removed", "state removed"},
		{Descriptor{Kind: Handler}, Descriptor{Kind: Process, State: "a", Expiry: 1}, "", "state removed"},
	} {
		require.Equal(t, c.deploy, warnings(c.first, c.second), "%+v", c)
		require.Equal(t, c.rollback, warnings(c.second, c.first), "%+v", c)
	}
}

func TestVerdictsFillInAllPlaceholders(t *testing.T) {
	for _, r := range rules {
		require.NotContains(t, Change{}.verdict(r).Error(), "{", r.name)
	}
}
