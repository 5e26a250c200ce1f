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

func TestPackageDocListsTheDifferences(t *testing.T) {
	source, err := os.ReadFile("../../doc.go")
	require.NoError(t, err)
	doc := strings.Join(strings.Fields(strings.ReplaceAll(string(source), "\n//", "\n")), " ")
	for _, list := range [][]difference{differences, shareDifferences} {
		var items string
		for _, d := range list {
			require.NotEmpty(t, d.mismatches, d.behavior)
			items += strings.ReplaceAll(fmt.Sprintf(" - %s. %s.", d.behavior, d.reason), "`", "")
		}
		_, rest, found := strings.Cut(doc, ":"+items)
		require.True(t, found && !strings.HasPrefix(rest, " - "), "the comment of package kafka must have exactly this list:%s", items)
	}
}
