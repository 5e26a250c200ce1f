package sasl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// InvalidTokenChallenge is the server's reply to a rejected token (RFC 7628, section 3.2.2). The
// client acknowledges it with another message, and only then gets the error.
const InvalidTokenChallenge = `{"status":"invalid_token"}`

var errMalformedBearer = errors.New("malformed OAUTHBEARER message")

// VerifyBearer checks a client's OAUTHBEARER message with verifyToken. It also rejects a token that
// has expired or names no user, and a client that asks to act as another user.
func VerifyBearer(ctx context.Context, msg string, verifyToken func(context.Context, string) (Identity, error)) (Identity, error) {
	authzID, token, err := parseBearer(msg)
	if err != nil {
		return Identity{}, err
	}
	id, err := verifyToken(ctx, token)
	switch {
	case err != nil:
		return Identity{}, err
	case id.User == "":
		return Identity{}, errors.New("the token names no user")
	case authzID != "" && authzID != id.User:
		return id, fmt.Errorf("the token does not allow to act for user %q", authzID)
	case !id.Expires.IsZero() && !time.Now().Before(id.Expires):
		return id, errors.New("the token has expired")
	}
	return id, nil
}

// parseBearer returns the authorization identity and the token of a client's message (RFC 7628,
// section 3.1). It ignores all fields but auth, which are meant for other protocols.
func parseBearer(msg string) (authzID, token string, err error) {
	header, rest, _ := strings.Cut(msg, "\x01")
	flag, name, _ := strings.Cut(header, ",")
	name, ended := strings.CutSuffix(name, ",")
	if flag != "n" && flag != "y" || !ended || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", errMalformedBearer
	}
	if name != "" {
		escaped, ok := strings.CutPrefix(name, "a=")
		if authzID = unescapeUserName(escaped); !ok || authzID == "" {
			return "", "", errMalformedBearer
		}
	}
	for field := range strings.SplitSeq(strings.TrimSuffix(rest, "\x01\x01"), "\x01") {
		if value, ok := strings.CutPrefix(field, "auth="); ok {
			scheme, text, _ := strings.Cut(value, " ")
			if token != "" || !strings.EqualFold(scheme, "Bearer") {
				return "", "", errMalformedBearer
			}
			token = strings.TrimSpace(text)
		}
	}
	if token == "" {
		return "", "", errMalformedBearer
	}
	return authzID, token, nil
}
