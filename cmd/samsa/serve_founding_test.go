package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestServeHasAFoundingDelayOnlyWithAFixedAddress(t *testing.T) {
	for args, want := range map[string]time.Duration{
		"": -1, "-dir data": -1, "-dir data -listen 127.0.0.1:0": -1,
		"-dir data -listen 7071": 0, "-dir data -voters 1=127.0.0.1:7071": 0, "-founding-delay 30s": 30 * time.Second,
	} {
		o, _, err := parseServeOptions(args)
		require.NoError(t, err)
		require.Equal(t, want, o.brokerConfig().FoundingDelay, args)
	}
}
