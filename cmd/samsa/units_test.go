package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLeadingZeroIsParsedAsOctalWithWarning(t *testing.T) {
	s := &cliRunner{t: t} // Without an address, a command ends after its flags are parsed.
	for _, line := range []string{"topic create a -retention-bytes 010", "topic alter a -yes --retention-bytes=010", "topic create a -partitions 010", "dump none -from 010"} {
		_, _, warning := s.run(line)
		require.Contains(t, warning, "=010 is read as the octal number 8; remove the leading zero if you mean 10", line)
	}
	for _, line := range []string{"topic create 010 -retention-bytes 010MB -partitions 07", "topic create a -retention-bytes 0x10", "consume a -key 010"} {
		_, _, warning := s.run(line)
		require.NotContains(t, warning, "octal", line)
	}
	size, err := parseSize("010")
	require.NoError(t, err)
	require.EqualValues(t, 8, size)
}

func TestParseDurationAcceptsUnitsAndRejectsInvalidInput(t *testing.T) {
	for text, hours := range map[string]time.Duration{"48h": 48, "7d": 168, "1w": 168, "1.5d": 36, "010D": 240, "1w1d 60m": 193, "2 days": 48} {
		got, err := parseDuration(text)
		require.NoError(t, err)
		require.Equal(t, hours*time.Hour, got, text)
	}
	for _, text := range []string{"", "604800000", "1M", "1d2", "d", "-7d", "1,5d", "20000w", "10000w10000w"} {
		_, err := parseDuration(text)
		require.Error(t, err, text)
	}
}

func TestParseSizeAcceptsUnitsAndRejectsInvalidInput(t *testing.T) {
	for text, want := range map[string]int64{"-1": -1, "0x10": 16, "1_000": 1000, "5B": 5, "1GB": 1e9, "4.1 mb": 4_100_000, "1GiB": 1 << 30, "2Ki": 2048} {
		got, err := parseSize(text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "GB", "1.5", "1XB", "1GB2", "-1GB", "1,5GB", "9999999TB"} {
		_, err := parseSize(text)
		require.Error(t, err, text)
	}
}
