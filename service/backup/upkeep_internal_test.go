package backup

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// Findings exports findings to the external tests.
type Findings struct {
	Damage            *ArchiveError
	ChainDamaged      bool
	Damaged, Wasteful map[archive.ObjectID]bool
	Outdated          map[partition.ID]bool
}

// RunUpkeep runs one round of upkeep, whose predecessor ran the time elapsed ago. It makes no point.
func RunUpkeep(ctx context.Context, client *samsa.Client, store Store, keep, elapsed time.Duration) (Findings, error) {
	w, err := openWriter(client, store, Config{Keep: keep})
	if err != nil {
		return Findings{}, err
	}
	u := w.newUpkeep(time.Now().Add(-elapsed))
	err = u.run(ctx)
	return Findings{u.damage, u.chainDamaged, u.damaged, u.wasteful, u.outdated}, err
}

func TestUpkeepFindingsLastUntilADraftHandlesThem(t *testing.T) {
	copied, pending := partition.ID{Partition: 1}, partition.ID{Partition: 2}
	f := findings{chainDamaged: true, outdated: map[partition.ID]bool{copied: true, pending: true}}
	f.forgetHandled(&draft{fresh: map[partition.ID]bool{copied: true}})
	require.Equal(t, findings{outdated: map[partition.ID]bool{pending: true}}, f)
}
