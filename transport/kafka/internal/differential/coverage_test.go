package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRecordingsCoverEveryAdvertisedAPI(t *testing.T) {
	recorded := make(map[string]bool) // such as "Fetch v4"
	for _, path := range recordingPaths() {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		steps, err := parseTranscript(string(text))
		require.NoError(t, err, path)
		for _, s := range steps {
			apiAndVersion, _, _ := strings.Cut(s.title, ` "`)
			recorded[apiAndVersion] = true
		}
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t, startSamsa(t, options{}), options{})
		defer s.close()
		apis := send(s.control, "", 0, &kmsg.ApiVersionsRequest{}).ApiKeys
		require.NotEmpty(t, apis)
		for _, api := range apis {
			for _, version := range []int16{api.MinVersion, api.MaxVersion} {
				name := fmt.Sprintf("%s v%d", kmsg.NameForKey(api.ApiKey), version)
				assert.True(t, recorded[name], "no scenario sends %s", name)
			}
		}
	})
}

func TestDocsListTheDifferences(t *testing.T) {
	for name, list := range map[string][]difference{"docs/kafka/clients.md": differences, "docs/kafka/share-groups.md": shareDifferences} {
		table := "| difference | reason |\n|---|---|\n"
		for _, d := range list {
			require.NotEmpty(t, d.mismatches, d.behavior)
			table += fmt.Sprintf("| %s | %s |\n", d.behavior, d.reason)
		}
		page, err := os.ReadFile("../../../../" + name)
		require.NoError(t, err)
		require.True(t, strings.Contains(string(page), table+"\n"), "%s must contain this table:\n\n%s", name, table)
	}
}
