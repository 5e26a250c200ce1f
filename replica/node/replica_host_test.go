package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRepeatedFailureIsLoggedEveryTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last time.Time
		logged := 0
		for range 2500 {
			if shouldLogAgain(&last) {
				logged++
			}
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, 3, logged)
	})
}
