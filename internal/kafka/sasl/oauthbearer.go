package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// An Identity is what a token proves.
type Identity struct {
	User string

	// Expires is when the token ends. The client must send a new one by then, or its connection is closed.
	//
	// Zero means never.
	Expires time.Time
}

// invalidToken answers a token that is refused (RFC 7628, section 3.2.2). The client says that it has read it, and
// gets the error after that.
const invalidToken = `{"status":"invalid_token"}`

var errBearer = errors.New("malformed OAUTHBEARER message")

// bearer checks a message of OAUTHBEARER: another user to act for, and the token.
func (l *Listener) bearer(ctx context.Context, msg string) (Identity, error) {
	actsFor, token, err := parseBearer(msg)
	if err != nil {
		return Identity{}, err
	}
	id, err := l.cfg.VerifyToken(ctx, token)
	switch {
	case err != nil:
		return Identity{}, err
	case id.User == "":
		return Identity{}, errors.New("the token names no user")
	case actsFor != "" && actsFor != id.User:
		return id, fmt.Errorf("the token does not allow to act for user %q", actsFor)
	case !id.Expires.IsZero() && !time.Now().Before(id.Expires):
		return id, errors.New("the token has expired")
	}
	return id, nil
}

// parseBearer splits the client's message (RFC 7628, section 3.1). Fields other than auth are for other protocols.
func parseBearer(msg string) (actsFor, token string, err error) {
	header, rest, _ := strings.Cut(msg, "\x01")
	flag, name, _ := strings.Cut(header, ",")
	name, ended := strings.CutSuffix(name, ",")
	if flag != "n" && flag != "y" || !ended || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", errBearer
	}
	if name != "" {
		escaped, ok := strings.CutPrefix(name, "a=")
		if actsFor = unescape(escaped); !ok || actsFor == "" {
			return "", "", errBearer
		}
	}
	for field := range strings.SplitSeq(strings.TrimSuffix(rest, "\x01\x01"), "\x01") {
		if value, ok := strings.CutPrefix(field, "auth="); ok {
			scheme, text, _ := strings.Cut(value, " ")
			if token != "" || !strings.EqualFold(scheme, "Bearer") {
				return "", "", errBearer
			}
			token = strings.TrimSpace(text)
		}
	}
	if token == "" {
		return "", "", errBearer
	}
	return actsFor, token, nil
}

// unescape returns the name that SASL has escaped.
func unescape(name string) string { return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name) }
