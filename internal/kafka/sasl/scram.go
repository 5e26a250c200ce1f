package kafka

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

// A Secret is what a server keeps of a password. It proves that a client knows the password, and does not
// contain it. Keep secrets as safe as passwords all the same: they allow to guess.
type Secret struct {
	Salt       []byte
	Iterations int
	SHA256     Keys
	SHA512     Keys
}

// Keys are the keys of RFC 5802 for one hash.
type Keys struct{ Stored, Server []byte }

// iterations is how much work one guess takes. Clients do the same work for each connection.
const iterations = 10_000

// NewSecret returns a secret of a password, with a new salt.
func NewSecret(password string) Secret {
	s := Secret{Salt: make([]byte, 16), Iterations: iterations}
	rand.Read(s.Salt)
	s.SHA256, s.SHA512 = derive(sha256.New, password, s), derive(sha512.New, password, s)
	return s
}

// matches reports whether the secret is of that password.
func (s Secret) matches(password string) bool {
	return len(s.SHA256.Stored) > 0 && hmac.Equal(derive(sha256.New, password, s).Stored, s.SHA256.Stored)
}

func derive(h func() hash.Hash, password string, s Secret) Keys {
	salted, err := pbkdf2.Key(h, password, s.Salt, max(s.Iterations, 1), h().Size())
	if err != nil {
		return Keys{} // in FIPS mode with a short salt: nothing matches
	}
	stored := h()
	stored.Write(sign(h, salted, "Client Key"))
	return Keys{Stored: stored.Sum(nil), Server: sign(h, salted, "Server Key")}
}

func sign(h func() hash.Hash, key []byte, text string) []byte {
	mac := hmac.New(h, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// A scram is one exchange of SCRAM (RFC 5802), without channel binding. The client sends two messages.
type scram struct {
	hash   func() hash.Hash
	secret func(user string) (Secret, error)

	user  string
	keys  Keys
	nonce string
	said  string // the first message of each side, which the proofs cover
}

var errSCRAM = errors.New("malformed SCRAM message")

// first answers the client's first message.
func (s *scram) first(msg string) (string, error) {
	binding, rest, _ := strings.Cut(msg, ",")
	_, bare, ok := strings.Cut(rest, ",") // the name between them is another user to act for
	fields := attributes(bare)
	if !ok || binding != "n" && binding != "y" || fields["n"] == "" || fields["r"] == "" || fields["m"] != "" {
		return "", errSCRAM
	}
	s.user = unescape(fields["n"])
	secret, err := s.secret(s.user)
	if err != nil { // the answer does not tell which users there are
		secret = Secret{Salt: sign(s.hash, unknownSalt, s.user)[:16], Iterations: iterations}
	}
	if s.keys = secret.SHA256; s.hash().Size() == sha512.Size {
		s.keys = secret.SHA512
	}
	s.nonce = fields["r"] + rand.Text()
	answer := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(secret.Salt), secret.Iterations)
	s.said = bare + "," + answer
	return answer, nil
}

// unknownSalt makes the salts of users that do not exist.
var unknownSalt = []byte(rand.Text())

// final checks the client's proof, and returns that of the server.
func (s *scram) final(msg string) (string, error) {
	fields := attributes(msg)
	proof, err := base64.StdEncoding.DecodeString(fields["p"])
	bare, _, ok := strings.Cut(msg, ",p=")
	if err != nil || !ok || fields["r"] != s.nonce || fields["c"] != "biws" && fields["c"] != "eSws" {
		return "", errSCRAM
	}
	said := s.said + "," + bare
	signature := sign(s.hash, s.keys.Stored, said)
	if len(s.keys.Stored) == 0 || len(proof) != len(signature) {
		return "", errPassword
	}
	key := make([]byte, len(proof))
	subtle.XORBytes(key, proof, signature)
	stored := s.hash()
	stored.Write(key)
	if !hmac.Equal(stored.Sum(nil), s.keys.Stored) {
		return "", errPassword
	}
	return "v=" + base64.StdEncoding.EncodeToString(sign(s.hash, s.keys.Server, said)), nil
}

// attributes splits a message into its fields, each of one letter.
func attributes(msg string) map[string]string {
	all := make(map[string]string)
	for field := range strings.SplitSeq(msg, ",") {
		if name, value, ok := strings.Cut(field, "="); ok {
			all[name] = value
		}
	}
	return all
}
