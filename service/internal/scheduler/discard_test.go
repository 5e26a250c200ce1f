package scheduler

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestDiscardFreesValidIDsOnlyForTheOnlyReader(t *testing.T) {
	longest := strings.Repeat("a", jobtable.MaxIDBytes)
	for reader, freed := range map[string]string{"billing": longest, "shipping": ""} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			commit := samsa.Position{Topic: f.topic, Epoch: -1}
			require.NoError(t, f.service.client.Group(reader).Commit(t.Context(), commit))
			var recs []samsa.Record
			for _, id := range []string{"", longest, longest + "a"} {
				recs = append(recs, deliveryOf(f.topic, id, jobtable.Payload{}))
			}
			ctx, kept := ObserveKeptIDs(t.Context())
			Discard(ctx, f.service.client, "billing", jobtable.StatusCanceled, recs...)
			require.Equal(t, freed == "", kept.Load(), reader)

			commands, _, err := f.fetchCommands(ctx)
			require.NoError(t, err)
			require.Len(t, commands, 1, reader)
			require.Equal(t, longest, commands[0].Discarded, reader)
			require.Equal(t, freed, commands[0].Forget, reader)
		})
	}
}
