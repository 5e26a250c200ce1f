package idioms

import (
	"bytes"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRegressionExceedsBothTheRatioAndTheFloor(t *testing.T) {
	for _, tt := range []struct {
		got, best int64
		want      bool
	}{
		{1500, 1000, false},
		{1501, 1000, true},
		{60, 10, false},
		{61, 10, true},
	} {
		found := regressions(figures{requests: tt.got, heapBytes: 1e9}, figures{requests: tt.best})
		require.Equal(t, tt.want, len(found) > 0, "%+v", tt)
	}
}

func TestBestFigureIsTheLowestSinceItsException(t *testing.T) {
	b, err := readBaseline(fstest.MapFS{
		"0.7.0.txt":  {Data: []byte("a/x 1ms 1ms 1kB 1 - -\nb/x 1ms 1ms 1kB 1 - -\nc/x wrong result\n")},
		"0.9.0.txt":  {Data: []byte("a/x 3ms 3ms 3kB 3 - -\nb/x 3ms 3ms 3kB 3 - -\nc/x 3ms - - - - -\n")},
		"0.10.0.txt": {Data: []byte("a/x 2ms 4ms 2kB 2 - -\n")},
		"exceptions.txt": {Data: []byte(`# a comment
			0.9.0 a/* duration a reason in five words
			0.10.0 a/* latency a reason in five words
			0.9.0 */* duration it must name one program
			unreleased a/x bytes a reason in five words`)},
	})
	require.NoError(t, err)
	const ms = int64(time.Millisecond)
	require.Equal(t, figures{duration: 2 * ms, latency: 4 * ms, requests: 1}, b.best("a/x"))
	require.Equal(t, figures{duration: ms, latency: ms, networkBytes: 1000, requests: 1}, b.best("b/x"))
	require.Equal(t, figures{duration: 3 * ms}, b.best("c/x"))
}

func TestExceptionNeedsAKnownFigureAndAReason(t *testing.T) {
	for _, line := range []string{"0.8.0 a/x heap only four words here", "0.8.0 a/x memory a reason in five words"} {
		_, err := parseExceptions(line)
		require.ErrorContains(t, err, line)
	}
}

func TestRecordingReadsBackAsItWasWritten(t *testing.T) {
	runs := []figures{{duration: 9e6, requests: 1}, {duration: 1e6, requests: 2}, {duration: 5e6, requests: 7}}
	var text bytes.Buffer
	require.NoError(t, recording{"a/x": medians(runs), "b/x": nil}.write(&text))
	got, err := parseRecording(text.String())
	require.NoError(t, err)
	require.Equal(t, recording{"a/x": {duration: 5e6, requests: 2}, "b/x": {}}, got)
}
