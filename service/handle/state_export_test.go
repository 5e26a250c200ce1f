package handle

import (
	"testing"

	"github.com/samsalog/samsa/service/internal/keystate"
)

// DisableStateCache makes RunState fetch every committed value, until the test ends.
func DisableStateCache(t *testing.T) {
	before := keystate.CacheBytes
	t.Cleanup(func() { keystate.CacheBytes = before })
	keystate.CacheBytes = 0
}
