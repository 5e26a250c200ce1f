package kafka

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// After version 0 of the handshake, SASL messages have no request header, and requests resume once
// the exchange has succeeded.
func TestBareSASLMessagesFollowHandshakeVersion0(t *testing.T) {
	frame := func(s string) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(s))), s...) }
	request := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }
	bearer := func(token string) []byte { return frame("n,,\x01auth=Bearer " + token + "\x01\x01") }
	for _, tt := range []struct {
		name     string
		messages [][]byte
		replies  []string // the connection is closed at the first message without a reply
	}{
		{"valid token", [][]byte{bearer("good")}, []string{""}},
		{"invalid token", [][]byte{bearer("bad"), frame("\x01")}, []string{sasl.InvalidTokenChallenge}},
		{"empty message", [][]byte{frame(""), frame("")}, []string{sasl.InvalidTokenChallenge}},
		{"oversized message", [][]byte{binary.BigEndian.AppendUint32(nil, maxPreAuthBytes+1)}, nil},
		{"negative size", [][]byte{{255, 255, 255, 255}}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := Config{Logger: slog.New(slog.DiscardHandler), VerifyToken: func(_ context.Context, token string) (sasl.Identity, error) {
					if token != "good" {
						return sasl.Identity{}, sasl.ErrBadCredentials
					}
					return sasl.Identity{User: "shop"}, nil
				}}
				client, server := net.Pipe()
				defer client.Close()
				c := newConn(&Listener{cfg: cfg, memory: newMemoryBudget(memoryBudgetBytes)}, server)
				go c.run(t.Context())
				roundTrip := func(msg []byte) (string, error) {
					_, err := client.Write(msg)
					require.NoError(t, err)
					reply := make([]byte, minPooledBufferBytes)
					n, err := client.Read(reply)
					return string(reply[4:max(n, 4)]), err
				}

				_, err := roundTrip(request(&kmsg.SASLHandshakeRequest{Mechanism: sasl.MechanismOAuthBearer}))
				require.NoError(t, err)
				for i, msg := range tt.messages {
					reply, err := roundTrip(msg)
					if i == len(tt.replies) {
						require.Equal(t, io.EOF, err)
						require.False(t, c.auth.authenticated)
						return
					}
					require.NoError(t, err)
					require.Equal(t, tt.replies[i], reply)
				}
				require.Equal(t, "shop", c.peer.Name)
				_, err = roundTrip(request(new(kmsg.ApiVersionsRequest)))
				require.NoError(t, err)
			})
		})
	}
}
