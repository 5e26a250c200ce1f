package unfinished

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Any client can commit any metadata. Package window tests the counts against its encoder.
func FuzzCount(f *testing.F) {
	f.Add("progress of another program")
	f.Add("h1AAAAAgQ")
	f.Add("h2\nAAAAAw" + strings.Repeat("\r\r\n\r", 40))
	f.Fuzz(func(t *testing.T, metadata string) {
		if count := Count(7, metadata); !strings.HasPrefix(metadata, "h") {
			require.Zero(t, count)
		}
	})
}
