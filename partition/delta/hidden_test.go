package delta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

func FuzzHiddenTopics(f *testing.F) {
	f.Add([]byte("one digest and a part of another"[:20]))
	f.Fuzz(func(t *testing.T, b []byte) {
		var in, out wire.Writer
		in.Bool(true)
		in.Blob(b)
		hidden := wire.NewReader(in.Bytes()).Read(layOutHiddenTopics)
		hidden.Add(partition.UUID{1})
		require.True(t, hidden.Contains(partition.UUID{1}))
		out.Write(hidden, layOutHiddenTopics)
		require.Equal(t, hidden, wire.NewReader(out.Bytes()).Read(layOutHiddenTopics))
	})
}
