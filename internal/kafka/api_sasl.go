package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SaslHandshake, version 1. SaslAuthenticate, versions 0 to 2.
//
// The handshake selects PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER, and each
// SaslAuthenticate request carries one message of the exchange. A failure closes the connection
// after the response. A client may reauthenticate (KIP-368), but only as the same user.

func (c *conn) handleSASLHandshake(_ context.Context, req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = c.listener.saslMechanisms()
	c.auth.mechanism, c.auth.scram, c.auth.tokenErr = req.Mechanism, nil, nil
	if !slices.Contains(resp.SupportedMechanisms, req.Mechanism) {
		resp.ErrorCode = errcode.UnsupportedSASLMechanism
		c.closeErr = fmt.Errorf("SASL mechanism %q is not offered; %s are", req.Mechanism, strings.Join(resp.SupportedMechanisms, ", "))
	}
	return resp
}

// authFailureDelay delays the response to a failed authentication.
const authFailureDelay = 100 * time.Millisecond

func (c *conn) handleSASLAuthenticate(ctx context.Context, req *kmsg.SASLAuthenticateRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	reply, id, err := c.saslStep(ctx, string(req.SASLAuthBytes))
	user := id.User
	if err == nil && user != "" && c.auth.authenticated && user != c.peer.Name {
		err = fmt.Errorf("the connection belongs to user %q", c.peer.Name)
	}
	if err != nil {
		c.closeErr = fmt.Errorf("login of user %q failed: %w", user, err)
		select { // slow down password guessing
		case <-time.After(authFailureDelay):
		case <-ctx.Done():
		}
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.SASLAuthenticationFailed, err.Error())
		return resp
	}
	resp.SASLAuthBytes = []byte(reply)
	if user != "" {
		c.auth.authenticated, c.auth.expiresAt, c.peer.Name = true, id.Expires, user
		if !id.Expires.IsZero() { // KIP-368: the client reauthenticates within this time
			resp.SessionLifetimeMillis = max(time.Until(id.Expires).Milliseconds(), 1)
		}
	}
	return resp
}

// saslStep processes one message of a SASL exchange and returns the reply. The client is
// authenticated once saslStep returns a user name and no error.
func (c *conn) saslStep(ctx context.Context, msg string) (reply string, id sasl.Identity, err error) {
	switch s := c.auth.scram; {
	case c.auth.mechanism == "":
		return "", id, errors.New("the client has chosen no SASL mechanism")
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
