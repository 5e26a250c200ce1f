package kafka

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// directConn returns a connection to a new listener. Tests call its handlers directly.
func directConn(t *testing.T, cfg Config) *conn {
	t.Helper()
	if cfg.Client == nil {
		cfg.Client = samsatest.Start(t, 1).Client()
		require.NoError(t, cfg.Client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	}
	var err error
	cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := Listen(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return &conn{l: l}
}

func joinRequest(protocol string, topics ...string) *kmsg.JoinGroupRequest {
	sub := kmsg.ConsumerMemberMetadata{Topics: topics}
	return &kmsg.JoinGroupRequest{
		Version: 2, Group: "g", SessionTimeoutMillis: 60_000, ProtocolType: consumers,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: sub.AppendTo(nil)}},
	}
}

func commitCode(t *testing.T, c *conn, group, member string) int16 {
	req := &kmsg.OffsetCommitRequest{Group: group, MemberID: member, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "a", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}}
	return c.commit(t.Context(), req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func TestRevokedMemberIsRefusedInEveryGroupRequest(t *testing.T) {
	for _, protocol := range []string{"range", "assigned by a client"} {
		var revoked atomic.Bool
		c := directConn(t, Config{Authorize: func(samsa.Request) error {
			if revoked.Load() {
				return errors.New("revoked")
			}
			return nil
		}})
		joined := c.joinGroup(t.Context(), joinRequest(protocol, "a")).(*kmsg.JoinGroupResponse)
		require.Zero(t, joined.ErrorCode)
		revoked.Store(true)
		synced := c.syncGroup(t.Context(), &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation})
		require.Equal(t, groupDenied, synced.(*kmsg.SyncGroupResponse).ErrorCode)
		beat := c.heartbeat(t.Context(), &kmsg.HeartbeatRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation})
		require.Equal(t, groupDenied, beat.(*kmsg.HeartbeatResponse).ErrorCode)
		require.Equal(t, groupDenied, commitCode(t, c, "g", joined.MemberID))
	}
}

func TestLongNamesAreRefusedOrShortened(t *testing.T) {
	ctx, c, long := t.Context(), directConn(t, Config{}), strings.Repeat("x", 300)
	require.Equal(t, invalidGroupID, commitCode(t, c, long, ""))
	require.Equal(t, unknownMember, commitCode(t, c, "g", long))
	require.Equal(t, invalidGroupID, c.commitsOf(ctx, kmsg.OffsetFetchRequestGroup{Group: long}).ErrorCode)
	join := func(r *kmsg.JoinGroupRequest) int16 { return c.joinGroup(ctx, r).(*kmsg.JoinGroupResponse).ErrorCode }
	require.Equal(t, invalidTopic, join(joinRequest("range", long)))
	static := joinRequest("range", "a")
	static.InstanceID = &long
	require.Equal(t, invalidRequest, join(static))
	beat := c.groupHeartbeat(ctx, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: long, SubscribedTopicNames: []string{"a"}})
	require.Equal(t, invalidRequest, beat.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	c.client = long
	require.Zero(t, join(joinRequest("range", "a")))
}

func TestConnectionEndsWhenClientCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		public, key, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		template := &x509.Certificate{DNSNames: []string{"shop"}, NotAfter: time.Now().Add(time.Minute)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		require.NoError(t, err)
		leaf, err := x509.ParseCertificate(der)
		require.NoError(t, err)
		pool := x509.NewCertPool()
		pool.AddCert(leaf)
		cfg := &tls.Config{
			Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, ServerName: "shop",
			RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, SessionTicketsDisabled: true,
		}
		near, far := net.Pipe()
		defer near.Close()
		l := &Listener{cfg: Config{TLS: cfg, Logger: slog.New(slog.DiscardHandler)}, room: newRoom(maxRoom)}
		go newConn(l, far).run(t.Context())
		client := tls.Client(near, cfg)
		for _, want := range []error{nil, io.EOF} {
			_, err = client.Write(kmsg.NewRequestFormatter().AppendRequest(nil, new(kmsg.ApiVersionsRequest), 1))
			require.NoError(t, err)
			_, err = client.Read(make([]byte, maxOut))
			require.Equal(t, want, err)
			time.Sleep(2 * time.Minute)
		}
	})
}
