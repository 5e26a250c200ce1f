package main

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestTopicCreateWarnsAboutZeroValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openLocal(t, "")
		for args, want := range map[string]string{
			"a -retention 0":           "warning: -retention=0s selects the default, 7 days",
			"b -retention-bytes 0":     "warning: -retention-bytes=0 selects the default, which is no limit",
			"c -retention-bytes 0.1B":  "warning: -retention-bytes=0 selects the default, which is no limit",
			"d -tombstone-retention 0": "warning: -tombstone-retention=0s selects the default",
		} {
			code, out, warning := b.run("topic create "+args, "")
			require.Equal(t, 0, code, warning)
			require.Equal(t, "topic "+args[:1]+" is ready\n", out)
			require.Contains(t, warning, want)
		}
		b.mustRun("topic create e -retention -1 -retention-bytes -1 -compact=false -timeout 15s", "")
	})
}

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
