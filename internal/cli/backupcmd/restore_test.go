package backupcmd

import (
	"testing"

	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

func TestOffsetsStatementsOmitTheHandlersTopics(t *testing.T) {
	var restored []backup.RestoredTopic
	for _, name := range []string{"orders", "players.dead", "mail.dead", "mail.again", "mail.wait-0123456789abcdef"} {
		restored = append(restored, backup.RestoredTopic{Name: name, ArchivedName: name, ID: "new", ArchivedID: name})
	}
	require.Equal(t, []string{offsetsStatement(restored[0]), offsetsStatement(restored[1])}, offsetsStatements(restored))
}
