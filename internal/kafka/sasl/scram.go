package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strings"
)

// A Secret is the stored SCRAM credential of a user. Package transport/kafka has the public
// counterpart.
type Secret struct {
	Salt       []byte
	Iterations int
	SHA256     Keys
	SHA512     Keys
}

// Keys holds the StoredKey and ServerKey of RFC 5802 for one hash function.
type Keys struct{ Stored, Server []byte }

// defaultIterations is the PBKDF2 iteration count of new secrets. It sets the cost of guessing a
// password, but clients pay the same cost for every connection.
const defaultIterations = 10_000

// NewSecret derives a Secret from a password, with a new random salt.
func NewSecret(password string) Secret {
	s := Secret{Salt: make([]byte, 16), Iterations: defaultIterations}
	rand.Read(s.Salt)
	s.SHA256, s.SHA512 = deriveKeys(sha256.New, password, s), deriveKeys(sha512.New, password, s)
	return s
}

// Matches reports whether s was derived from password.
func (s Secret) Matches(password string) bool {
	return len(s.SHA256.Stored) > 0 && hmac.Equal(deriveKeys(sha256.New, password, s).Stored, s.SHA256.Stored)
}

func deriveKeys(h func() hash.Hash, password string, s Secret) Keys {
	salted, err := pbkdf2.Key(h, password, s.Salt, max(s.Iterations, 1), h().Size())
	if err != nil {
		return Keys{} // FIPS mode rejects a short salt; empty keys match no password
	}
	stored := h()
	stored.Write(hmacSum(h, salted, "Client Key"))
	return Keys{Stored: stored.Sum(nil), Server: hmacSum(h, salted, "Server Key")}
}

func hmacSum(h func() hash.Hash, key []byte, text string) []byte {
	mac := hmac.New(h, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// A SCRAM is the server side of one SCRAM exchange (RFC 5802), without channel binding. The client
// sends two messages, which are passed to First and Final.
type SCRAM struct {
	hash         func() hash.Hash
	lookUpSecret func(user string) (Secret, error)

	user              string
	keys              Keys
	nonce             string
	authMessagePrefix string // client-first-message-bare and server-first-message, which the proofs cover
}

// NewSCRAM starts an exchange for the mechanism [SCRAMSHA256] or [SCRAMSHA512]. lookUpSecret returns
// a user's secret, or an error if there is no such user.
func NewSCRAM(mechanism string, lookUpSecret func(user string) (Secret, error)) *SCRAM {
	s := &SCRAM{hash: sha256.New, lookUpSecret: lookUpSecret}
	if mechanism == SCRAMSHA512 {
		s.hash = sha512.New
	}
	return s
}

// User returns the name that the client has claimed. It is authenticated only if Final succeeds.
func (s *SCRAM) User() string { return s.user }

var errMalformedSCRAM = errors.New("malformed SCRAM message")

// First processes the client-first message and returns the server-first message.
func (s *SCRAM) First(msg string) (string, error) {
	binding, rest, _ := strings.Cut(msg, ",")
	_, bare, ok := strings.Cut(rest, ",") // skip the authorization identity
	fields := parseAttributes(bare)
	if !ok || binding != "n" && binding != "y" || fields["n"] == "" || fields["r"] == "" || fields["m"] != "" {
		return "", errMalformedSCRAM
	}
	s.user = unescapeName(fields["n"])
	secret, err := s.lookUpSecret(s.user)
	if err != nil { // continue with a fake salt, so as not to reveal which users exist
		secret = Secret{Salt: hmacSum(s.hash, fakeSaltKey, s.user)[:16], Iterations: defaultIterations}
	}
	if s.keys = secret.SHA256; s.hash().Size() == sha512.Size {
		s.keys = secret.SHA512
	}
	s.nonce = fields["r"] + rand.Text()
	reply := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(secret.Salt), secret.Iterations)
	s.authMessagePrefix = bare + "," + reply
	return reply, nil
}

// fakeSaltKey derives a stable salt for each user that does not exist.
var fakeSaltKey = []byte(rand.Text())

// Final verifies the proof in the client-final message and returns the server-final message.
func (s *SCRAM) Final(msg string) (string, error) {
	fields := parseAttributes(msg)
	proof, err := base64.StdEncoding.DecodeString(fields["p"])
	bare, _, ok := strings.Cut(msg, ",p=")
	// "biws" and "eSws" are the base64 of "n,," and "y,,", the headers without channel binding.
	if err != nil || !ok || fields["r"] != s.nonce || fields["c"] != "biws" && fields["c"] != "eSws" {
		return "", errMalformedSCRAM
	}
	authMessage := s.authMessagePrefix + "," + bare
	signature := hmacSum(s.hash, s.keys.Stored, authMessage)
	if len(s.keys.Stored) == 0 || len(proof) != len(signature) {
		return "", ErrBadCredentials
	}
	key := make([]byte, len(proof))
	subtle.XORBytes(key, proof, signature)
	stored := s.hash()
	stored.Write(key)
	if !hmac.Equal(stored.Sum(nil), s.keys.Stored) {
		return "", ErrBadCredentials
	}
	return "v=" + base64.StdEncoding.EncodeToString(hmacSum(s.hash, s.keys.Server, authMessage)), nil
}

// parseAttributes splits a message into its attributes, which have one-letter names.
func parseAttributes(msg string) map[string]string {
	all := make(map[string]string)
	for field := range strings.SplitSeq(msg, ",") {
		if name, value, ok := strings.Cut(field, "="); ok {
			all[name] = value
		}
	}
	return all
}
