package statetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
)

// Otherwise the tests of Kafka's path would silently use the index.
func TestOnlyTheUnindexedClusterHidesItsIndex(t *testing.T) {
	WithAndWithoutIndex(t, func(t *testing.T, dir string) {
		client := samsatest.SetupConfig(t, samsatest.Config{Dir: dir}).Client()
		require.Equal(t, dir == "", unexported.Router(client).Keys().HasIndex())
	})
}
