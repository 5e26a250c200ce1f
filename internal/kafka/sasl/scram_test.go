package sasl

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// cheapSecret returns a secret with a single PBKDF2 iteration.
func cheapSecret(password string) Secret {
	s := Secret{Salt: []byte("sixteen byte salt"), Iterations: 1}
	s.SHA256 = deriveKeys(sha256.New, password, s)
	return s
}

func TestSCRAMExchange(t *testing.T) {
	const user, escapedUser, clientNonce = "shop,eu", "shop=2Ceu", "abc"
	secret := cheapSecret("pencil")
	for _, tt := range []struct {
		name           string
		header         string // the GS2 header of the first message
		repeatedHeader string // the GS2 header in the final message
		nonce          string // of the final message; $ stands for the nonce that the server sent
		password       string
		want           error
	}{
		{"RFC 5802", "n,,", "n,,", "$", "pencil", nil},
		{"client that could bind the channel", "y,,", "y,,", "$", "pencil", nil},
		{"wrong password", "n,,", "n,,", "$", "pen", ErrBadCredentials},
		{"own authorization identity", "n,a=shop=2Ceu,", "n,a=shop=2Ceu,", "$", "pencil", nil},
		{"own authorization identity, not repeated", "n,a=shop=2Ceu,", "n,,", "$", "pencil", nil},
		{"other authorization identity", "n,a=admin,", "n,a=admin,", "$", "pencil", errOtherUser},
		{"other authorization identity in the final message", "n,,", "n,a=admin,", "$", "pencil", errMalformedSCRAM},
		{"authorization identity without a=", "n,shop=2Ceu,", "n,,", "$", "pencil", errMalformedSCRAM},
		{"channel binding", "p=tls-unique,,", "p=tls-unique,,", "$", "pencil", errMalformedSCRAM},
		{"doubled nonce of librdkafka before 2.6.1", "n,,", "n,,", clientNonce + "$", "pencil", nil},
		{"nonce of another exchange", "n,,", "n,,", clientNonce + "old", "pencil", errMalformedSCRAM},
		{"client's nonce alone", "n,,", "n,,", clientNonce, "pencil", errMalformedSCRAM},
	} {
		t.Run(tt.name, func(t *testing.T) {
			exchange := NewSCRAMExchange(MechanismSCRAMSHA256, func(name string) (Secret, error) {
				require.Equal(t, user, name)
				return secret, nil
			})
			first := "n=" + escapedUser + ",r=" + clientNonce
			challenge, err := exchange.HandleClientFirst(tt.header + first)
			if err != nil {
				require.Equal(t, tt.want, err)
				return
			}
			nonce := strings.Replace(tt.nonce, "$", parseSCRAMAttributes(challenge)["r"], 1)
			final := "c=" + base64.StdEncoding.EncodeToString([]byte(tt.repeatedHeader)) + ",r=" + nonce
			authMessage := first + "," + challenge + "," + final

			salted, err := pbkdf2.Key(sha256.New, tt.password, secret.Salt, secret.Iterations, sha256.Size)
			require.NoError(t, err)
			proof := hmacSum(sha256.New, salted, "Client Key")
			stored := sha256.Sum256(proof)
			subtle.XORBytes(proof, proof, hmacSum(sha256.New, stored[:], authMessage))

			reply, err := exchange.HandleClientFinal(final + ",p=" + base64.StdEncoding.EncodeToString(proof))
			require.Equal(t, tt.want, err)
			if err == nil {
				signature := hmacSum(sha256.New, hmacSum(sha256.New, salted, "Server Key"), authMessage)
				require.Equal(t, "v="+base64.StdEncoding.EncodeToString(signature), reply)
			}
		})
	}
}

// The server's nonce is random, so no fixed pair of messages may authenticate.
func FuzzSCRAM(f *testing.F) {
	secret := cheapSecret("pencil")
	f.Add("n,a=shop,n=shop,r=abc", "c=biws,r=abc,p=AAAA")
	f.Fuzz(func(t *testing.T, first, final string) {
		exchange := NewSCRAMExchange(MechanismSCRAMSHA256, func(string) (Secret, error) { return secret, nil })
		if _, err := exchange.HandleClientFirst(first); err == nil {
			_, err = exchange.HandleClientFinal(final)
			require.Error(t, err)
		}
	})
}
