package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseDurationAcceptsUnitsAndRejectsInvalidInput(t *testing.T) {
	for text, hours := range map[string]time.Duration{"48h": 48, "7d": 168, "1w": 168, "1.5d": 36, "010D": 240, "1w1d 60m": 193, "2 days": 48} {
		got, err := ParseDuration(text)
		require.NoError(t, err)
		require.Equal(t, hours*time.Hour, got, text)
	}
	for _, text := range []string{"", "604800000", "1M", "1d2", "d", "-7d", "1,5d", "20000w", "10000w10000w"} {
		_, err := ParseDuration(text)
		require.Error(t, err, text)
	}
}

func TestParseSizeAcceptsUnitsAndRejectsInvalidInput(t *testing.T) {
	for text, want := range map[string]int64{"-1": -1, "0x10": 16, "1_000": 1000, "5B": 5, "1GB": 1e9, "4.1 mb": 4_100_000, "1GiB": 1 << 30, "2Ki": 2048} {
		got, err := ParseSize(text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "GB", "1.5", "1XB", "1GB2", "-1GB", "1,5GB", "9999999TB"} {
		_, err := ParseSize(text)
		require.Error(t, err, text)
	}
}
