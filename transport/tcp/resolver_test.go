package tcp

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// respondWithoutAddress reads one DNS query, and responds with the given header flags (RFC 1035,
// section 4.1.1). A resolver uses the framing of TCP on a pipe.
func respondWithoutAddress(conn net.Conn, flags uint16) {
	defer conn.Close()
	var size [2]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return
	}
	message := make([]byte, binary.BigEndian.Uint16(size[:]))
	if _, err := io.ReadFull(conn, message); err != nil {
		return
	}
	const isResponse = 1 << 15
	binary.BigEndian.PutUint16(message[2:], isResponse|flags)
	binary.BigEndian.PutUint16(message[10:], 0) // no additional records
	_, _ = conn.Write(append(size[:], message...))
}

// lookupError returns the error of Go's resolver for such a response. It must run outside a bubble,
// because package net keeps a global channel.
func lookupError(t *testing.T, flags uint16) error {
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go respondWithoutAddress(server, flags)
		return client, nil
	}}
	_, err := resolver.LookupHost(t.Context(), "b.invalid.")
	require.Error(t, err)
	return err
}

func TestDialFallsBackUnlessNameServerDeniesTheName(t *testing.T) {
	const recursive = 1 << 7
	for name, tc := range map[string]struct {
		flags     uint16
		text      string
		fallsBack bool
	}{
		"no address":    {recursive, "no such host", false},
		"FORMERR":       {recursive | 1, "server misbehaving", true},
		"SERVFAIL":      {recursive | 2, "server misbehaving", true},
		"NXDOMAIN":      {recursive | 3, "no such host", false},
		"NOTIMP":        {recursive | 4, "server misbehaving", true},
		"REFUSED":       {recursive | 5, "server misbehaving", true},
		"lame referral": {0, "lame referral", true},
	} {
		t.Run(name, func(t *testing.T) {
			lookupErr := lookupError(t, tc.flags)
			require.ErrorContains(t, lookupErr, tc.text)
			synctest.Test(t, func(t *testing.T) {
				f := newDialFixture(t, Config{})
				require.NoError(t, f.call(classUrgent))
				f.set(dialConditions{lookupErr: lookupErr})
				if tc.fallsBack {
					require.NoError(t, f.call(classBulkRead))
				} else {
					require.ErrorIs(t, f.call(classBulkRead), lookupErr)
				}
			})
		})
	}
}
