package wiretest

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/stretchr/testify/require"
)

// A Message is a sample message together with its decoder. Give every field of a sample a distinct
// value, so that the check catches a codec that swaps two fields.
type Message struct {
	// Name identifies the message in the golden file. It must not contain spaces.
	Name string
	// Bytes is the sample as encoded by the current release.
	Bytes []byte
	// Decode is the current release's decoder.
	Decode func([]byte) (any, error)
}

// Of builds a Message from a sample.
func Of[M any, P wire.MessageOf[M]](name string, sample M) Message {
	return Message{name, wire.Encode(P(&sample)), func(b []byte) (any, error) { return wire.Decode[M, P](b) }}
}

// StayCompatible checks messages against a golden file of the encodings sent by earlier releases.
// The file has one line per message, with its name and its bytes in hex. Never edit an existing
// line.
//
// A message may change only by gaining optional fields at its end. StayCompatible verifies that
// earlier releases can skip the additions, that the current release decodes the old encoding, and
// that it skips fields added by a future release.
func StayCompatible(t *testing.T, file string, messages ...Message) {
	t.Helper()
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	released := make(map[string][]byte)
	for line := range strings.Lines(string(b)) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		released[name], err = hex.DecodeString(strings.TrimSpace(text))
		require.NoError(t, err, name)
	}
	for _, m := range messages {
		old, found := released[m.Name]
		if !found {
			t.Errorf("%s lacks a line:\n%s %x", file, m.Name, m.Bytes)
			continue
		}
		delete(released, m.Name)
		if !bytes.HasPrefix(m.Bytes, old) {
			t.Errorf("%s has changed:\nwas %x\nis  %x", m.Name, old, m.Bytes)
			continue
		}
		require.NoError(t, wire.NewReader(m.Bytes[len(old):]).Finish(), "%s has grown by more than fields", m.Name)
		_, err := m.Decode(old)
		require.NoError(t, err, "%s, as an earlier release sends it", m.Name)

		now, err := m.Decode(m.Bytes)
		require.NoError(t, err, m.Name)
		w := wire.NewWriter(bytes.Clone(m.Bytes))
		w.Codec().FieldIf(60_000, true, func() { w.String("of a later release") })
		later, err := m.Decode(w.Bytes())
		require.NoError(t, err, "%s, as a later release sends it", m.Name)
		require.Equal(t, now, later, m.Name)
	}
	for name := range released {
		t.Errorf("message %s is gone, and an earlier release may send it", name)
	}
}
