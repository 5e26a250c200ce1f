package main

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
		c := &invocation{console: console{out: &terminal, err: &terminal, progressInterval: time.Second}}
		c.startProgress()
		c.showProgress("read: %d", 1) // too early to be shown
		time.Sleep(time.Second)
		c.showProgress("read: %d", 2)
		c.showProgress("read: %d", 3)
		c.printInfo("found")
		c.printInfo("done")
		require.Equal(t, "\r\x1b[Kread: 2\r\x1b[Kfound\ndone\n", terminal.String())
	})
	c := &invocation{}
	c.startProgress() // no terminal, so nothing is shown
	c.showProgress("read")
}
