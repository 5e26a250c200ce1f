package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAuthStateAllowsOnlySASLAfterTokenExpires(t *testing.T) {
	l := authState{authenticated: true}
	require.NoError(t, l.checkRequest(int16(kmsg.Fetch)))
	l.expires = time.Now().Add(time.Hour)
	require.NoError(t, l.checkRequest(int16(kmsg.Fetch)))
	l.expires = time.Now()
	require.ErrorIs(t, l.checkRequest(int16(kmsg.Fetch)), errTokenExpired)
	require.NoError(t, l.checkRequest(int16(kmsg.SASLHandshake)))
	l = authState{}
	require.ErrorIs(t, l.checkRequest(int16(kmsg.Fetch)), errNotAuthenticated)
}
