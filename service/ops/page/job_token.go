package page

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// A tokenSealer encrypts the references and cursors of one group's jobs for links and forms. They may
// contain a job's ID, which needs [Config.ShowRecords], and [Config.Allow] must be able to trust what a
// form says about its job.
//
// The key comes from the random ID of the group's dead-letter topic. The page never shows that, and all
// instances behind a load balancer know it.
type tokenSealer struct {
	key  [sha256.Size]byte
	aead cipher.AEAD
}

// A tokenKind keeps a token from being used for another purpose.
type tokenKind string

const (
	jobToken    tokenKind = "job"
	cursorToken tokenKind = "cursor"
)

func (p *server) tokenSealer(ctx context.Context, group string) (tokenSealer, error) {
	t, err := unexported.Router(p.Client).Find(ctx, topics.DeadLetterTopic(group))
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrInvalidTopic) {
		err = fmt.Errorf("No handlers have run for group %.250q: %w", group, samsa.ErrUnknownGroup)
	}
	if err != nil {
		return tokenSealer{}, err
	}
	return newTokenSealer(t.ID[:])
}

func newTokenSealer(secret []byte) (tokenSealer, error) {
	s := tokenSealer{key: sha256.Sum256(append([]byte("samsa page "), secret...))}
	block, err := aes.NewCipher(s.key[:])
	if err == nil {
		s.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	return s, err
}

func (s tokenSealer) seal(kind tokenKind, text string) string {
	return base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, []byte(text), []byte(kind)))
}

func (s tokenSealer) open(kind tokenKind, token string) (string, error) {
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		b, err = s.aead.Open(nil, nil, b, []byte(kind))
	}
	if err != nil {
		return "", inputError("This link or form is damaged or out of date. Open the group's jobs again.")
	}
	return string(b), nil
}

// fingerprint identifies text without revealing it. Unlike a token, it is the same each time.
func (s tokenSealer) fingerprint(text string) string {
	sum := sha256.Sum256(append(s.key[:], text...))
	return fmt.Sprintf("%x", sum[:8])
}
