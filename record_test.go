package samsa_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestHeaderReturnsTheLastValue(t *testing.T) {
	rec := samsa.Record{Headers: []samsa.Header{{Key: "a", Value: []byte("1")}, {Key: "empty"}, {Key: "a", Value: []byte("2")}}}
	for name, want := range map[string]struct {
		value string
		ok    bool
	}{"a": {"2", true}, "empty": {"", true}, "A": {"", false}} {
		value, ok := rec.Header(name)
		require.Equal(t, want.value, string(value), name)
		require.Equal(t, want.ok, ok, name)
	}
}
