package kafka

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The mechanisms of SASL.
const (
	plain     = "PLAIN"
	scramSHA2 = "SCRAM-SHA-256"
	scramSHA5 = "SCRAM-SHA-512"
	bearer    = "OAUTHBEARER"
)

// loginDelay is how long an answer to a wrong password takes.
const loginDelay = 100 * time.Millisecond

// A login is how far a client has proved its name. A client may log in again on the same connection.
type login struct {
	done      bool
	mechanism string
	scram     *scram    // an exchange under way
	refused   error     // what is wrong with the token that was sent; see invalidToken
	expires   time.Time // zero: never
}

var (
	errPassword = errors.New("unknown user or wrong password")
	errStrange  = errors.New("the client must log in first: set its SASL user and password, or its token")
	errExpired  = errors.New("the client's token has expired, and it has sent no new one")
)

// mechanisms returns how clients can log in. A password in the open needs TLS.
func (l *Listener) mechanisms() []string {
	var all []string
	if l.cfg.Secrets != nil {
		all = append(all, scramSHA2, scramSHA5)
	}
	if l.cfg.TLS != nil && (l.cfg.Secrets != nil || l.cfg.Authenticate != nil) {
		all = append(all, plain)
	}
	if l.cfg.VerifyToken != nil { // prepare has looked for TLS
		all = append(all, bearer)
	}
	return all
}

// mayAsk returns an error if the client must log in before it sends that request.
func (l *login) mayAsk(key int16) error {
	expired := !l.expires.IsZero() && !time.Now().Before(l.expires)
	switch {
	case l.done && !expired, slices.Contains([]kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate}, kmsg.Key(key)):
		return nil
	case expired:
		return errExpired
	}
	return errStrange
}

// handshake begins a login with a mechanism.
func (c *conn) handshake(r *kmsg.SASLHandshakeRequest) kmsg.Response {
	a := kmsg.NewPtrSASLHandshakeResponse()
	a.SupportedMechanisms = c.l.mechanisms()
	c.login.mechanism, c.login.scram, c.login.refused = r.Mechanism, nil, nil
	if !slices.Contains(a.SupportedMechanisms, r.Mechanism) {
		a.ErrorCode = unsupportedMechanism
		c.failed = fmt.Errorf("SASL mechanism %q is not offered; %s are", r.Mechanism, strings.Join(a.SupportedMechanisms, ", "))
	}
	return a
}

// authenticate takes one message of a login.
func (c *conn) authenticate(ctx context.Context, r *kmsg.SASLAuthenticateRequest) kmsg.Response {
	a := kmsg.NewPtrSASLAuthenticateResponse()
	answer, id, err := c.prove(ctx, string(r.SASLAuthBytes))
	user := id.User
	if err == nil && user != "" && c.login.done && user != c.peer.Name {
		err = fmt.Errorf("the connection belongs to user %q", c.peer.Name)
	}
	if err != nil {
		c.failed = fmt.Errorf("login of user %q failed: %w", user, err)
		select { // a program that guesses passwords must wait
		case <-time.After(loginDelay):
		case <-ctx.Done():
		}
		a.ErrorCode, a.ErrorMessage = refuse(loginFailed, err.Error())
		return a
	}
	a.SASLAuthBytes = []byte(answer)
	if user != "" {
		c.login.done, c.login.expires, c.peer.Name = true, id.Expires, user
		if !id.Expires.IsZero() { // KIP-368: the client sends a new token by then
			a.SessionLifetimeMillis = max(time.Until(id.Expires).Milliseconds(), 1)
		}
	}
	return a
}

// prove returns the answer to a message. Without an error, the user's name is proved once it is not empty.
func (c *conn) prove(ctx context.Context, msg string) (answer string, id Identity, err error) {
	switch s := c.login.scram; {
	case c.login.mechanism == "":
		return "", id, errors.New("the client has chosen no SASL mechanism")
	case c.login.mechanism == plain:
		c.login.mechanism = ""
		id.User, err = c.l.password(ctx, msg)
		return "", id, err
	case c.login.refused != nil:
		c.login.mechanism = ""
		return "", id, fmt.Errorf("invalid_token: %w", c.login.refused) // as Kafka's brokers name it
	case c.login.mechanism == bearer:
		if id, c.login.refused = c.l.bearer(ctx, msg); c.login.refused == nil {
			c.login.mechanism = ""
			return "", id, nil
		}
		return invalidToken, Identity{}, nil
	case s != nil:
		c.login.mechanism, c.login.scram = "", nil
		answer, err = s.final(msg)
		id.User = s.user
		return answer, id, err
	}
	c.login.scram = &scram{hash: sha256.New, secret: c.l.cfg.Secrets}
	if c.login.mechanism == scramSHA5 {
		c.login.scram.hash = sha512.New
	}
	answer, err = c.login.scram.first(msg)
	return answer, id, err
}

// password checks a message of PLAIN: another user to act for, the user, and the password.
func (l *Listener) password(ctx context.Context, msg string) (user string, err error) {
	fields := strings.Split(msg, "\x00")
	if len(fields) != 3 || fields[1] == "" || fields[0] != "" && fields[0] != fields[1] {
		return "", errors.New("malformed PLAIN message")
	}
	user = fields[1]
	if l.cfg.Authenticate != nil {
		return user, l.cfg.Authenticate(ctx, user, fields[2])
	}
	if s, err := l.cfg.Secrets(user); err != nil || !s.matches(fields[2]) {
		return user, errPassword
	}
	return user, nil
}

// certified returns the name that a client's certificate proves, and its chain. Package transport/tcp
// takes the same name.
func certified(s tls.ConnectionState) (name string, chain [][]byte) {
	if len(s.VerifiedChains) == 0 {
		return "", nil
	}
	for _, c := range s.PeerCertificates {
		chain = append(chain, c.Raw)
	}
	return firstName(s.PeerCertificates[0]), chain
}

func firstName(c *x509.Certificate) string {
	switch {
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.URIs) > 0:
		return c.URIs[0].String()
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	}
	return c.Subject.CommonName
}
