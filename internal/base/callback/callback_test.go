package callback_test

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/callback"
)

func TestPanicErrorNamesTheCallbackAndTheLine(t *testing.T) {
	var counts map[string]int
	for value, fn := range map[string]func(){
		"boom":             func() { panic("boom") },
		".*nil map":        func() { counts["a"]++ },
		"context canceled": func() { panic(context.Canceled) },
	} {
		err := callback.Run("OnEvent", fn)
		require.Regexp(t, `^panic in OnEvent: `+value+` \(at .*callback_test.go:\d+\)$`, err)
		require.NotErrorIs(t, err, context.Canceled)
	}
}

func TestCallReturnsTheErrorWithoutAllocating(t *testing.T) {
	var err error
	require.Zero(t, testing.AllocsPerRun(10, func() { err = callback.Call("Read", func() error { return io.EOF }) }))
	require.Equal(t, io.EOF, err)
}
