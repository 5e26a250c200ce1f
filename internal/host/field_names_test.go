package host

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var namerWithoutUsers = SettingNamer(func(flag string) string {
	if flag == "users" {
		return ""
	}
	return "-" + flag
})

func TestSettingNamerRenamesOnlyFieldsOfTheEngine(t *testing.T) {
	const kept = `topic "Config.Dir", TopicConfig.Dir, tcp.Config.TLS, Config.Secrets, Config.Directory`
	cause := errors.New(kept + "; raise Config.DiskLimit.")
	err := namerWithoutUsers.RenameFields(cause)
	require.EqualError(t, err, kept+"; raise -disk-bytes.")
	require.ErrorIs(t, err, cause)
	require.NoError(t, namerWithoutUsers.RenameFields(nil))
}

func TestSettingNamerKeepsLogMessagesAndRenamesRemedies(t *testing.T) {
	var out strings.Builder
	logger := namerWithoutUsers.Logger(slog.New(slog.NewTextHandler(&out, nil))).With("broker", 1)
	logger.Warn("Config.Voters is outdated", "topic", "Config.Dir", "error", errors.New("set Config.TLS"), "remedy", "update Config.Voters")
	require.Contains(t, out.String(), `msg="Config.Voters is outdated" broker=1 topic=Config.Dir error="set -certs" remedy="update -voters" setting=-voters`)
}

func TestRecoveryErrorSaysWhereRestoreOptionsBelong(t *testing.T) {
	cause := errors.New("restore one of them with RestoreConfig.Point")
	require.ErrorContains(t, referToRestore(cause), "call backup.Restore")
	require.ErrorIs(t, referToRestore(cause), cause)
	other := errors.New("the archive is unreachable")
	require.Equal(t, other, referToRestore(other))
}
