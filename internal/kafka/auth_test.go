package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlySASLRequestsAreAllowedAfterTokenExpires(t *testing.T) {
	l := authState{authenticated: true}
	require.NoError(t, l.checkRequestAllowed(int16(kmsg.Fetch)))
	l.expiresAt = time.Now().Add(time.Hour)
	require.NoError(t, l.checkRequestAllowed(int16(kmsg.Fetch)))
	l.expiresAt = time.Now()
	require.ErrorIs(t, l.checkRequestAllowed(int16(kmsg.Fetch)), errTokenExpired)
	require.NoError(t, l.checkRequestAllowed(int16(kmsg.SASLHandshake)))
	l = authState{}
	require.ErrorIs(t, l.checkRequestAllowed(int16(kmsg.Fetch)), errNotAuthenticated)
}
