package textfmt

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPluralHasTheSingularOnlyForOne(t *testing.T) {
	for n, want := range []string{"0 votes", "1 vote", "2 votes"} {
		require.Equal(t, want, Plural(n, "vote"))
	}
}

func TestSizeUsesTheLargestUnitThatFits(t *testing.T) {
	for n, want := range map[int64]string{
		-1: "?", 0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 1<<20 - 52: "1023.9 KiB", 1<<20 - 51: "1.0 MiB", 1_500_000: "1.4 MiB", 1 << 50: "1024.0 TiB",
	} {
		require.Equal(t, want, Size(n))
	}
}

func TestTruncateSplitsNoCharacter(t *testing.T) {
	for limit, want := range []string{"", "a", "a", "aé", "aé"} {
		require.Equal(t, want, Truncate("aé", limit))
	}
}
