package differential

import (
	"encoding/binary"
	"fmt"
	"io"
	"testing"

	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var (
	saslUser          = scram.Auth{User: realkafka.User, Pass: realkafka.Password}
	saslWrongPassword = scram.Auth{User: realkafka.User, Pass: "wrong"}
)

// saslLogins lists logins that succeed and logins that fail.
var saslLogins = []struct {
	label     string
	mechanism sasl.Mechanism
}{
	{"SHA-256", saslUser.AsSha256Mechanism()},
	{"SHA-512", saslUser.AsSha512Mechanism()},
	{"own authzid", scram.Auth{Zid: realkafka.User, User: realkafka.User, Pass: realkafka.Password}.AsSha256Mechanism()},
	{"other authzid", scram.Auth{Zid: "admin", User: realkafka.User, Pass: realkafka.Password}.AsSha256Mechanism()},
	{"wrong password", saslWrongPassword.AsSha256Mechanism()},
}

func TestSASLAuthenticate(t *testing.T) {
	runWith(t, options{sasl: true}, func(c *client) {
		for _, version := range []int16{0, 2} {
			for _, login := range saslLogins {
				c.saslLogIn(login.label, 1, login.mechanism, c.saslAuthenticate(login.label, version))
				c.saslProbe(login.label)
			}
		}
	})
}

func TestSASLBareMessages(t *testing.T) {
	runWith(t, options{sasl: true}, func(c *client) {
		for _, login := range saslLogins {
			c.saslLogIn(login.label, 0, login.mechanism, c.saslSendBare)
			c.saslProbe(login.label)
		}
	})
}

// Kafka rejects an unknown user at the first message, and the listener at the second, so that an
// attacker cannot list the users. Clients see the same error, so only that is compared.
func TestSASLUnknownUser(t *testing.T) {
	runWith(t, options{sasl: true}, func(c *client) {
		var code int16
		c.saslLogIn("unknown user", 1, scram.Auth{User: "nobody", Pass: "x"}.AsSha256Mechanism(), func(msg []byte) ([]byte, bool) {
			resp := send(c.unrecorded(), "", 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: msg})
			code = resp.ErrorCode
			return resp.SASLAuthBytes, code == 0
		})
		c.note("error code", code)
		c.saslProbe("unknown user")
	})
}

func TestSASLInvalidSequences(t *testing.T) {
	runWith(t, options{sasl: true}, func(c *client) {
		c.saslProbe("no login")

		for _, version := range []int16{0, 1} {
			send(c, "unknown mechanism", version, &kmsg.SASLHandshakeRequest{Mechanism: "GSSAPI"})
			c.saslProbe("unknown mechanism")
		}

		send(c, "no handshake", 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=ann,r=abc")})
		c.saslProbe("no handshake")

		for _, msg := range []string{"", "hello", "n,ann,n=ann,r=abc", "p=tls-unique,,n=ann,r=abc"} {
			label := fmt.Sprintf("malformed message '%s'", msg)
			send(c.unrecorded(), "", 1, &kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"})
			send(c, label, 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(msg)})
			c.saslProbe(label)
		}

		quiet := c.unrecorded()
		quiet.saslLogIn("", 1, saslUser.AsSha256Mechanism(), quiet.saslAuthenticate("", 2))
		send(c, "message after the login", 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=ann,r=abc")})
		c.saslProbe("message after the login")
	})
}

func TestSASLOnListenerWithoutLogins(t *testing.T) {
	run(t, func(c *client) {
		for _, version := range []int16{0, 1} {
			send(c, "handshake", version, &kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"})
			c.disconnect()
		}
		send(c, "message", 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=ann,r=abc")})
	})
}

// saslLogIn sends a handshake, passes the mechanism's messages to exchange until that reports a
// failure, and records whether the client has accepted the server's proof.
func (c *client) saslLogIn(label string, handshakeVersion int16, mechanism sasl.Mechanism, exchange func(msg []byte) (reply []byte, ok bool)) {
	send(c, label, handshakeVersion, &kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()})
	session, msg, err := mechanism.Authenticate(c.t.Context(), "")
	require.NoError(c.t, err)
	done := false
	for !done {
		reply, ok := exchange(msg)
		if !ok {
			break
		}
		done, msg, err = session.Challenge(reply)
		require.NoError(c.t, err)
	}
	c.note(label+": logged in", done)
}

// saslAuthenticate returns an exchange function for saslLogIn that uses SaslAuthenticate requests.
func (c *client) saslAuthenticate(label string, version int16) func([]byte) ([]byte, bool) {
	return func(msg []byte) ([]byte, bool) {
		resp := send(c, label, version, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: msg})
		if resp == nil {
			return nil, false
		}
		return resp.SASLAuthBytes, resp.ErrorCode == 0
	}
}

// saslSendBare is the exchange function for saslLogIn that follows version 0 of the handshake.
func (c *client) saslSendBare(msg []byte) ([]byte, bool) {
	conn := c.state.idleConns[c.cluster.bootstrap]
	_, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(msg))), msg...))
	require.NoError(c.t, err)
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		require.Equal(c.t, errConnectionClosed, closedUnlessTimeout(err))
		return nil, false
	}
	reply := make([]byte, size)
	_, err = io.ReadFull(conn, reply)
	require.NoError(c.t, err)
	return reply, true
}

// saslProbe records whether the connection serves a request that needs a login, and closes it.
func (c *client) saslProbe(label string) {
	c.note(label+": served", send(c.unrecorded(), "", 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}) != nil)
	c.disconnect()
}
