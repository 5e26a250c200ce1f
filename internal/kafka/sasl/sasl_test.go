package sasl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParsePlainRefusesAnEmptyPassword(t *testing.T) {
	_, _, err := ParsePlain("\x00nobody\x00")
	require.ErrorIs(t, err, ErrBadCredentials)
	user, password, err := ParsePlain("\x00ann\x00p")
	require.NoError(t, err)
	require.Equal(t, []string{"ann", "p"}, []string{user, password})
}
