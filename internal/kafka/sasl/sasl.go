// Package sasl implements the server side of the SASL mechanisms PLAIN, SCRAM and OAUTHBEARER. It
// parses and verifies messages, and knows nothing of connections or of Kafka's requests.
package sasl

import (
	"errors"
	"strings"
	"time"
)

// The names of the supported mechanisms.
const (
	MechanismPlain       = "PLAIN"
	MechanismSCRAMSHA256 = "SCRAM-SHA-256"
	MechanismSCRAMSHA512 = "SCRAM-SHA-512"
	MechanismOAuthBearer = "OAUTHBEARER"
)

// An Identity is an authenticated user.
type Identity struct {
	User string

	// Expires is when the client must have reauthenticated, or zero if it need not.
	Expires time.Time
}

// unescapeUserName decodes the "," and "=" in a SASL user name.
func unescapeUserName(name string) string {
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name)
}

// ErrBadCredentials reports an unknown user or a wrong password, without revealing which.
var ErrBadCredentials = errors.New("unknown user or wrong password")

var errOtherUser = errors.New("the authorization identity differs from the user name; leave it empty")

// ParsePlain returns the credentials in a PLAIN message (RFC 4616). It rejects an empty password, and a
// client that asks to act as another user.
func ParsePlain(msg string) (user, password string, err error) {
	fields := strings.Split(msg, "\x00") // authorization identity, user, password
	if len(fields) != 3 || fields[1] == "" {
		return "", "", errors.New("malformed PLAIN message")
	}
	if fields[2] == "" { // a lookup in a map would give an unknown user that password
		return "", "", ErrBadCredentials
	}
	if fields[0] != "" && fields[0] != fields[1] {
		return "", "", errOtherUser
	}
	return fields[1], fields[2], nil
}
