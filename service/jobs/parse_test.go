package jobs

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/backlog"
)

func FuzzParseRef(f *testing.F) {
	for _, text := range []string{"orders/3@743.5f3a09c1", "orders/3@743", "orders/3@743#1", "scheduled:orders/a+b", "id:/%00", "a \xff/"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseRef(text); err == nil {
			require.Regexp(t, `^[!-~]+$`, text)
		}
		if text != "" && len(text) <= 1024 {
			r, err := parseRef(ByID("orders", text))
			require.NoError(t, err)
			require.Equal(t, text, r.name)
		}
	})
}

func FuzzExplainWaitEntry(f *testing.F) {
	state := backlog.WithError(backlog.ID{Owner: 1}.StateEntry(1, backlog.State{Attempts: 1}), "failed")
	for _, rec := range []samsa.Record{state, new(backlog.Payload).Entry()} {
		f.Add(rec.Key, rec.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		event, decoded := Explain(nil, samsa.Record{Topic: topics.WaitTopic("a", "b"), Key: key, Value: value, Headers: state.Headers})
		if event == "" {
			require.Equal(t, value, decoded.Value)
		}
		require.LessOrEqual(t, len(decoded.Value), len(value))
	})
}

func TestSelectionEndsPageAtItsSizeLimit(t *testing.T) {
	sel, err := newSelection(Query{})
	require.NoError(t, err)
	large := make([]byte, sel.maxBytes/2+1)
	sel.add(sortKey{Offset: 2}, Job{Record: samsa.Record{Value: large}})
	sel.add(sortKey{Offset: 1}, Job{Record: samsa.Record{Value: large}})
	sel.add(sortKey{Offset: 3}, Job{}) // it would fit, but the next page would then skip offset 2
	require.Equal(t, 1, len(sel.page().Jobs))
	next, err := newSelection(Query{After: sel.page().Next})
	require.NoError(t, err)
	require.Equal(t, sortKey{Offset: 1}, next.after)
}
