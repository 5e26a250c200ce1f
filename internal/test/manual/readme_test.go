package manual

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The README's test must be a copy of the one in examples/hello, and the program that it links to must
// run. TestGoCodeInDocumentationHasNoTypeErrors checks its handler.
func TestREADMECodeMatchesTheExample(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(root + "/" + name)
		require.NoError(t, err)
		return string(text)
	}
	blocks := goBlockPattern.FindAllStringSubmatch(read("README.md"), -1)
	require.Len(t, blocks, 2)
	test := read("examples/hello/failover_test.go")
	require.Equal(t, test[strings.Index(test, "func Test"):], blocks[0][1])

	out, err := exec.CommandContext(t.Context(), "go", "run", root+"/examples/hello").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, "sent to partition 1 at offset 0\nfrom Soho: to the airport\n", string(out))
}
