package backlog

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorOnlyExtendsStateEntry(t *testing.T) {
	id, state := ID{1, 2}, State{3, 4}
	for text, value := range map[string]string{"": "\x06\x08", "no": "\x06\x08\x04no"} {
		rec := WithError(id.StateEntry(5, state), text)
		require.Equal(t, value, string(rec.Value))
		e, err := ParseEntry(9, rec.Key, rec.Value, rec.Headers)
		require.NoError(t, err)
		require.Equal(t, text, string(e.Error))
		require.Equal(t, Entry{Kind: Updated, At: 5, ID: id, State: state, Error: e.Error}, e)
	}
	require.Len(t, WithError(id.StateEntry(5, state), strings.Repeat("€", 1000)).Value, 4+399)
}
