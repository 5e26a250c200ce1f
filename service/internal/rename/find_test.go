package rename

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

func TestFindHolderTellsProgressFromCopies(t *testing.T) {
	type commits = []samsa.Position
	progress := at("orders", 3)
	ownMark := pendingMark("post", diagnostics.Report{})
	formerMark := pendingMark("mail", diagnostics.Report{})
	for name, c := range map[string]struct {
		own, former commits
		holder      string
	}{
		"waiting for a move":         {commits{ownMark}, commits{progress}, "mail"},
		"interrupted move":           {commits{ownMark, progress}, commits{progress}, "mail"},
		"only the former has copies": {commits{ownMark}, commits{formerMark, progress}, "mail"},
		"both have copies":           {commits{ownMark, progress}, commits{formerMark, progress}, ""},
		"own progress":               {commits{progress}, commits{progress}, ""},
		"other topics":               {commits{ownMark}, commits{at("refunds", 0)}, ""},
	} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.commit("post", c.own...)
			f.commit("mail", c.former...)
			holder, err := f.FindHolder(t.Context(), "mail")
			require.NoError(t, err, name)
			require.Equal(t, c.holder, holder, name)
		})
	}
}
