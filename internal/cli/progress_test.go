package cli

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProgressLineIsErasedBeforeOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal bytes.Buffer
		c := &Console{Out: &terminal, Err: &terminal, ProgressInterval: time.Second}
		c.StartProgress()
		c.ShowProgress("read: %d", 1) // too early to be shown
		time.Sleep(time.Second)
		c.ShowProgress("read: %d", 2)
		c.ShowProgress("read: %d", 3)
		c.PrintInfo("found")
		c.PrintInfo("done")
		require.Equal(t, "\r\x1b[Kread: 2\r\x1b[Kfound\ndone\n", terminal.String())
	})
	c := &Console{}
	c.StartProgress() // no terminal, so nothing is shown
	c.ShowProgress("read")
}
