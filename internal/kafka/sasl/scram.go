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
	"slices"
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

// defaultPBKDF2Iterations is the PBKDF2 iteration count of new secrets. It sets the cost of
// guessing a password, but clients pay the same cost for every connection.
const defaultPBKDF2Iterations = 10_000

// NewSecret derives a Secret from a password, with a new random salt.
func NewSecret(password string) Secret {
	s := Secret{Salt: make([]byte, 16), Iterations: defaultPBKDF2Iterations}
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

// A SCRAMExchange is the server side of one SCRAM exchange (RFC 5802), without channel binding. The
// client sends two messages, which are passed to HandleClientFirst and HandleClientFinal.
type SCRAMExchange struct {
	newHash      func() hash.Hash
	lookUpSecret func(user string) (Secret, error)

	user              string
	keys              Keys
	gs2Header         string // the start of the client-first message, which the client-final message repeats
	clientNonce       string
	nonce             string // clientNonce followed by the server's nonce
	authMessagePrefix string // client-first-message-bare and server-first-message, which the proofs cover
}

// NewSCRAMExchange starts an exchange for the mechanism [MechanismSCRAMSHA256] or
// [MechanismSCRAMSHA512]. lookUpSecret returns a user's secret, or an error if there is no such
// user.
func NewSCRAMExchange(mechanism string, lookUpSecret func(user string) (Secret, error)) *SCRAMExchange {
	s := &SCRAMExchange{newHash: sha256.New, lookUpSecret: lookUpSecret}
	if mechanism == MechanismSCRAMSHA512 {
		s.newHash = sha512.New
	}
	return s
}

// User returns the name that the client has claimed. It is authenticated only if HandleClientFinal
// succeeds.
func (s *SCRAMExchange) User() string { return s.user }

var errMalformedSCRAM = errors.New("malformed SCRAM message")

// HandleClientFirst processes the client-first message and returns the server-first message. It
// rejects a client that asks to act as another user.
func (s *SCRAMExchange) HandleClientFirst(msg string) (string, error) {
	binding, rest, _ := strings.Cut(msg, ",")
	authzID, bare, ok := strings.Cut(rest, ",")
	fields := parseSCRAMAttributes(bare)
	if !ok || binding != "n" && binding != "y" || fields["n"] == "" || fields["r"] == "" || fields["m"] != "" {
		return "", errMalformedSCRAM
	}
	s.user = unescapeUserName(fields["n"])
	if other, ok := strings.CutPrefix(authzID, "a="); !ok && authzID != "" {
		return "", errMalformedSCRAM
	} else if ok && unescapeUserName(other) != s.user {
		return "", errOtherUser
	}
	s.gs2Header, s.clientNonce = strings.TrimSuffix(msg, bare), fields["r"]
	secret, err := s.lookUpSecret(s.user)
	if err != nil { // continue with a fake salt, so as not to reveal which users exist
		secret = Secret{Salt: hmacSum(s.newHash, unknownUserSaltKey, s.user)[:16], Iterations: defaultPBKDF2Iterations}
	}
	if s.keys = secret.SHA256; s.newHash().Size() == sha512.Size {
		s.keys = secret.SHA512
	}
	s.nonce = s.clientNonce + rand.Text()
	reply := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(secret.Salt), secret.Iterations)
	s.authMessagePrefix = bare + "," + reply
	return reply, nil
}

// unknownUserSaltKey derives a stable salt for each user that does not exist.
var unknownUserSaltKey = []byte(rand.Text())

// HandleClientFinal verifies the proof in the client-final message and returns the server-final
// message.
func (s *SCRAMExchange) HandleClientFinal(msg string) (string, error) {
	fields := parseSCRAMAttributes(msg)
	proof, err := base64.StdEncoding.DecodeString(fields["p"])
	bare, _, ok := strings.Cut(msg, ",p=")
	if err != nil || !ok || !s.acceptsNonce(fields["r"]) || !s.acceptsChannelBinding(fields["c"]) {
		return "", errMalformedSCRAM
	}
	authMessage := s.authMessagePrefix + "," + bare
	signature := hmacSum(s.newHash, s.keys.Stored, authMessage)
	if len(s.keys.Stored) == 0 || len(proof) != len(signature) {
		return "", ErrBadCredentials
	}
	key := make([]byte, len(proof))
	subtle.XORBytes(key, proof, signature)
	stored := s.newHash()
	stored.Write(key)
	if !hmac.Equal(stored.Sum(nil), s.keys.Stored) {
		return "", ErrBadCredentials
	}
	return "v=" + base64.StdEncoding.EncodeToString(hmacSum(s.newHash, s.keys.Server, authMessage)), nil
}

// acceptsNonce checks the nonce of the client-final message. librdkafka before 2.6.1 prepends its own
// nonce a second time. Kafka tolerates that too, and the proof still covers the server's nonce.
func (s *SCRAMExchange) acceptsNonce(nonce string) bool {
	return nonce == s.nonce || nonce == s.clientNonce+s.nonce
}

// acceptsChannelBinding checks that the client-final message repeats the GS2 header. Kafka does not
// check it, so a client may have left out the authorization identity, which can only be the user.
func (s *SCRAMExchange) acceptsChannelBinding(encoded string) bool {
	header, err := base64.StdEncoding.DecodeString(encoded)
	return err == nil && slices.Contains([]string{s.gs2Header, "n,,", "y,,"}, string(header))
}

// parseSCRAMAttributes splits a message into its attributes, which have one-letter names.
func parseSCRAMAttributes(msg string) map[string]string {
	all := make(map[string]string)
	for field := range strings.SplitSeq(msg, ",") {
		if name, value, ok := strings.Cut(field, "="); ok {
			all[name] = value
		}
	}
	return all
}
