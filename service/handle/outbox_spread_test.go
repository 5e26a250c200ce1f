package handle

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestKeylessRunsSeparateTheRecordsOfOneCall(t *testing.T) {
	a, b, keyed := samsa.Record{Topic: "a"}, samsa.Record{Topic: "b"}, samsa.Record{Topic: "a", Key: []byte{}}
	var r keylessRuns
	r.add([]samsa.Record{a, b, keyed, a, b, a})
	r.add([]samsa.Record{b, a, a})
	require.Equal(t, []int{0, 0, 1, 1, 2, 1, 2, 3}, r.numbers)
}

func TestKeylessRunEndsAtItsLimit(t *testing.T) {
	var r keylessRuns
	for range 2*maxKeylessRun + 1 {
		r.add([]samsa.Record{{Topic: "a"}})
	}
	require.Equal(t, slices.Concat(slices.Repeat([]int{0}, maxKeylessRun), slices.Repeat([]int{1}, maxKeylessRun), []int{2}), r.numbers)
}
