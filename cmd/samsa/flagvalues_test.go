package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cli"
)

func TestLeadingZeroIsParsedAsDecimal(t *testing.T) {
	size, err := cli.ParseSize("010")
	require.NoError(t, err)
	require.EqualValues(t, 10, size)
}
