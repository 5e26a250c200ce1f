package diagnostics

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
)

func TestFullHeartbeatKeepsFailingFor(t *testing.T) {
	rec := Record{strings.Repeat("t", 249), math.MaxInt32, math.MaxInt64}
	text := strings.Repeat("\x00", 5000)
	report := Report{
		Failure: Failure{rec, math.MaxInt32, text}, Slow: SlowCall{rec, math.MaxInt64},
		Keys: KeyUsage{math.MaxInt64, true, math.MaxInt64, math.MaxInt64}, Stateless: true,
	}
	activity := &Activity{FailingFor: math.MaxInt64}
	for range MaxOutputs {
		activity.AddError(rec, text)
		activity.Outputs = append(activity.Outputs, OutputDigest(rec.Topic))
	}
	encoded := report.EncodeWith(activity)
	require.LessOrEqual(t, len(encoded), group.MaxDiagnostics)
	require.Equal(t, activity.FailingFor, ParseActivity(encoded).FailingFor)
}
