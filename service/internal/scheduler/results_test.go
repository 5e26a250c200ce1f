package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestPurposeOfEachCommand(t *testing.T) {
	for want, commands := range map[partition.Purpose][]jobtable.Command{
		partition.ForWork:     {{Op: jobtable.Send}, {Op: jobtable.Replace}, {Op: jobtable.Reschedule}},
		partition.ForJobQuery: {{Op: jobtable.Cancel, Query: "a"}},
		partition.ForJobEnd:   {{Op: jobtable.Cancel}, {Op: jobtable.Cancel, Probe: "a"}},
	} {
		for _, c := range commands {
			require.Equal(t, want, purposeOf(c), "%+v", c)
		}
	}
}
