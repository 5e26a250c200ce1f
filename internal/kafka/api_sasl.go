package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SaslHandshake, versions 0 and 1. SaslAuthenticate, versions 0 to 2.
//
// The handshake selects PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER. After version 1, each
// SaslAuthenticate request carries one message of the exchange, and a failure closes the connection
// after the response. After version 0, the messages travel bare, with only a size prefix, and a
// failure closes the connection without a response. A client may reauthenticate (KIP-368), but only
// as the same user.

func (c *conn) handleSASLHandshake(_ context.Context, req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = c.listener.saslMechanisms()
	c.auth.mechanism, c.auth.bareMessages, c.auth.scram, c.auth.tokenErr = req.Mechanism, req.Version == 0, nil, nil
	switch {
	case len(resp.SupportedMechanisms) == 0:
		resp.ErrorCode = errcode.IllegalSASLState
		c.closeErr = errors.New("the client uses SASL, but the listener has no logins: remove the client's SASL settings, or set Config.Secrets")
	case !slices.Contains(resp.SupportedMechanisms, req.Mechanism):
		resp.ErrorCode = errcode.UnsupportedSASLMechanism
		c.closeErr = fmt.Errorf("SASL mechanism %q is not offered; %s are", req.Mechanism, strings.Join(resp.SupportedMechanisms, ", "))
	}
	return resp
}

func (c *conn) handleSASLAuthenticate(ctx context.Context, req *kmsg.SASLAuthenticateRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	if c.auth.mechanism == "" {
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.IllegalSASLState, "no login is in progress; send SaslHandshake first")
		return resp
	}
	reply, id, err := c.authenticate(ctx, req.SASLAuthBytes)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.SASLAuthenticationFailed, err.Error())
		return resp
	}
	resp.SASLAuthBytes = []byte(reply)
	if !id.Expires.IsZero() { // KIP-368: the client reauthenticates within this time
		resp.SessionLifetimeMillis = max(time.Until(id.Expires).Milliseconds(), 1)
	}
	return resp
}

// serveBareSASLMessage reads a SASL message of n bytes whose size prefix has been read, and writes the
// reply.
func (c *conn) serveBareSASLMessage(ctx context.Context, n int) error {
	if n < 0 || n > maxPreAuthBytes {
		return fmt.Errorf("SASL message of %d bytes; the limit is %d", n, maxPreAuthBytes)
	}
	msg, err := c.listener.memory.readRequest(ctx, &c.requestMemory.memoryReservation, c.reader, n)
	if err != nil {
		return err
	}
	reply, _, err := c.authenticate(ctx, msg)
	if err != nil {
		return c.closeErr
	}
	return c.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
}

// authFailureDelay delays the response to a failed authentication.
const authFailureDelay = 100 * time.Millisecond

// authenticate processes one message of a SASL exchange and returns the reply. After the last message
// it also returns the client's identity, and gives it to the connection. On failure it sets closeErr,
// and returns the error that the client may see.
func (c *conn) authenticate(ctx context.Context, msg []byte) (reply string, id sasl.Identity, err error) {
	reply, id, err = c.saslStep(ctx, string(msg))
	if err == nil && id.User != "" && c.auth.authenticated && id.User != c.peer.Name {
		err = fmt.Errorf("the connection belongs to user %q", c.peer.Name)
	}
	if err != nil {
		c.closeErr = fmt.Errorf("login of user %q failed: %w", id.User, err)
		sleep.For(ctx, authFailureDelay) // slow down password guessing
		return "", sasl.Identity{}, err
	}
	if id.User != "" {
		c.auth.authenticated, c.auth.expiresAt, c.peer.Name = true, id.Expires, id.User
	}
	return reply, id, nil
}

// saslStep passes a message to the chosen mechanism and returns the reply. The exchange has succeeded
// once saslStep returns a user name and no error.
func (c *conn) saslStep(ctx context.Context, msg string) (reply string, id sasl.Identity, err error) {
	switch s := c.auth.scram; {
	case c.auth.mechanism == sasl.MechanismPlain:
		c.auth.mechanism = ""
		id.User, err = c.listener.verifyPlain(ctx, msg)
		return "", id, err
	case c.auth.tokenErr != nil:
		c.auth.mechanism = ""
		return "", id, fmt.Errorf("invalid_token: %w", c.auth.tokenErr) // the wording of Kafka's brokers
	case c.auth.mechanism == sasl.MechanismOAuthBearer:
		if id, c.auth.tokenErr = sasl.VerifyBearer(ctx, msg, c.listener.cfg.VerifyToken); c.auth.tokenErr == nil {
			c.auth.mechanism = ""
			return "", id, nil
		}
		return sasl.InvalidTokenChallenge, sasl.Identity{}, nil
	case s != nil:
		c.auth.mechanism, c.auth.scram = "", nil
		reply, err = s.HandleClientFinal(msg)
		id.User = s.User()
		return reply, id, err
	}
	c.auth.scram = sasl.NewSCRAMExchange(c.auth.mechanism, c.listener.cfg.Secrets)
	reply, err = c.auth.scram.HandleClientFirst(msg)
	return reply, id, err
}

// verifyPlain checks the credentials in a SASL/PLAIN message. It returns the user name even if the
// password is wrong.
func (l *Listener) verifyPlain(ctx context.Context, msg string) (user string, err error) {
	user, password, err := sasl.ParsePlain(msg)
	if err != nil {
		return "", err
	}
	if l.cfg.Authenticate != nil {
		return user, l.cfg.Authenticate(ctx, user, password)
	}
	if s, err := l.cfg.Secrets(user); err != nil || !s.Matches(password) {
		return user, sasl.ErrBadCredentials
	}
	return user, nil
}
