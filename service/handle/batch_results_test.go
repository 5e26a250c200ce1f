package handle

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// An errorChain joins errors without an Unwrap method that returns a slice.
type errorChain []error

func (c errorChain) Error() string      { return c[0].Error() }
func (c errorChain) As(target any) bool { return errors.As(c[0], target) }

func (c errorChain) Unwrap() error {
	if len(c) == 1 {
		return nil
	}
	return c[1:]
}

func TestSplitResultsDropsNoError(t *testing.T) {
	row, commit := Permanent(errors.New("row")), errors.New("commit")
	for name, c := range map[string]struct {
		err    error
		want   string
		shared bool
	}{
		"nil":                {nil, "handled handled", false},
		"nil results":        {Results(nil), "handled handled", false},
		"plain error":        {commit, "retried retried", true},
		"permanent":          {fmt.Errorf("batch: %w", row), "dead dead", true},
		"joined permanent":   {errors.Join(nil, row), "retried retried", true},
		"wrapped":            {fmt.Errorf("batch: %w", Results{row, nil}), "dead handled", false},
		"joined with nil":    {errors.Join(Results{nil, row}, nil), "handled dead", false},
		"joined":             {errors.Join(Results{nil, row}, commit), "retried dead", true},
		"joined nil results": {errors.Join(commit, Results(nil)), "retried retried", true},
		"two verbs":          {fmt.Errorf("%w, and %w", Results{nil, nil}, commit), "retried retried", true},
		"wrapped join":       {fmt.Errorf("batch: %w", errors.Join(Results{nil, nil}, commit)), "retried retried", true},
		"two results":        {errors.Join(Results{row, nil}, Results{nil, commit}), "dead retried", false},
		"chain":              {errorChain{Results{nil, row}, commit}, "retried dead", true},
		"reversed chain":     {errorChain{commit, Results{nil, row}}, "retried dead", true},
		"wrong length":       {errors.Join(Results{nil}), "retried retried", true},
	} {
		describe := func(err error) string {
			switch res := resultOf(err); {
			case res.deadLetterReason != "":
				return "dead"
			case res.failed:
				return "retried"
			}
			return "handled"
		}
		results, shared := splitResults(c.err, 2)
		require.Equal(t, c.want, describe(results[0])+" "+describe(results[1]), name)
		require.Equal(t, c.shared, shared, name)
	}
}
