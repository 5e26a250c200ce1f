package kafka_test

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

// These variables let the snippet from docs/kafka/clients.md compile.
var (
	tlsConfig *tls.Config
	secrets   func(user string) (kafka.Secret, error)
)

// Every Go snippet in docs/kafka must appear in an example, so that the compiler checks it. The
// root module's tests cannot check this, because they cannot import this module.
func TestDocSnippetsAppearInExamples(t *testing.T) {
	var page []byte
	for _, name := range []string{"clients.md", "migrating.md", "share-groups.md"} {
		text, err := os.ReadFile("../../docs/kafka/" + name)
		require.NoError(t, err)
		page = append(page, text...)
	}
	flat := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	examples := ""
	for _, pattern := range []string{"*_test.go", "kafkatest/*_test.go", "remote/*_test.go"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			code, err := os.ReadFile(file)
			require.NoError(t, err)
			examples += flat(string(code)) + " "
		}
	}
	blocks := regexp.MustCompile("(?ms)^```golang\n(.*?)^```$").FindAllStringSubmatch(string(page), -1)
	require.NotEmpty(t, blocks)
	for _, b := range blocks {
		require.Contains(t, examples, flat(b[1]))
	}
}
