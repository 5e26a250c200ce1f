package main

import (
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/ops/page"
	"github.com/samsalog/samsa/transport"
)

const listedVoterWarning = "listed voter has no vote"

// A listedCluster has brokers whose configurations list the same voters.
type listedCluster struct {
	t       *testing.T
	disks   map[samsa.BrokerID]log.FS
	brokers []*samsa.Broker
	virtualCLI

	mu     sync.Mutex
	logged strings.Builder
}

func (c *listedCluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.logged.Write(line)
}

// takeLog returns the warnings since the last call.
func (c *listedCluster) takeLog() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.logged.Reset()
	return c.logged.String()
}

// restart stops all brokers, and starts those from 1 to n.
func (c *listedCluster) restart(n samsa.BrokerID) {
	c.stop()
	var voters []samsa.Voter
	for id := range n {
		voters = append(voters, samsa.Voter{ID: id + 1, Addr: fmt.Sprint("broker-", id+1)})
	}
	network, logger := transport.NewNetwork(), slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn}))
	for _, v := range voters {
		if c.disks[v.ID] == nil {
			c.disks[v.ID] = log.NewMemFS()
		}
		b, err := samsa.Open(c.t.Context(), samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, FS: c.disks[v.ID], Logger: logger})
		require.NoError(c.t, err)
		c.brokers = append(c.brokers, b)
	}
	for _, b := range c.brokers {
		require.NoError(c.t, b.InSync(c.t.Context()))
	}
	c.virtualCLI = virtualCLI{t: c.t, client: c.brokers[0].Client()}
	time.Sleep(time.Minute)
}

func (c *listedCluster) stop() {
	for _, b := range c.brokers {
		require.NoError(c.t, b.Close())
	}
	c.brokers = nil
}

func (c *listedCluster) requireNoWarning() {
	c.t.Helper()
	time.Sleep(time.Minute)
	require.NotContains(c.t, c.takeLog(), listedVoterWarning)
	require.NotContains(c.t, overviewOf(c.client), "is listed as a voter")
}

func startListedCluster(t *testing.T, n samsa.BrokerID) *listedCluster {
	c := &listedCluster{t: t, disks: make(map[samsa.BrokerID]log.FS)}
	t.Cleanup(c.stop)
	c.restart(n)
	c.mustRun("topic create orders")
	return c
}

// overviewOf returns the unescaped HTML of a new page's overview.
func overviewOf(client *samsa.Client) string {
	response := httptest.NewRecorder()
	page.New(page.Config{Client: client}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/", nil))
	return html.UnescapeString(response.Body.String())
}

// printedCommand returns the arguments of the first command in backquotes.
func printedCommand(t *testing.T, text string) string {
	t.Helper()
	match := regexp.MustCompile("`samsa ([^`]+)`").FindStringSubmatch(text)
	require.NotNil(t, match, text)
	return match[1]
}

func TestListedVotersWarnUntilThePrintedResize(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := startListedCluster(t, 1)
		c.requireNoWarning()
		var command string
		for range 2 {
			c.restart(3)
			time.Sleep(time.Hour)
			logged := c.takeLog()
			require.Equal(t, 2, strings.Count(logged, listedVoterWarning), logged)
			command = printedCommand(t, logged)
		}
		require.Equal(t, "resize 1,2,3", command)
		require.Regexp(t, `(?s)Broker 2 is listed as a voter.*samsa resize 1,2,3<`, overviewOf(c.client))
		c.requireExit(0, "Run `samsa resize 1,2,3`", "status -fail-on warning")

		c.requireExit(0, "", command+" -yes")
		c.requireNoWarning()
		require.Len(t, c.client.Cluster().Voters, 3)
		require.Len(t, c.partitionInfo("orders", 0).ISR, 3)
		c.restart(3)
		c.requireNoWarning()
	})
}

func TestListedVotersDoNotWarnAfterDeliberateChanges(t *testing.T) {
	sample.Heavy(t)
	for name, tt := range map[string]struct {
		commands []string
		newDisk  bool // of broker 3
	}{
		"shrunk":         {[]string{"resize 1"}, true},
		"resized to two": {[]string{"resize 1,3"}, true},
		"one removed":    {[]string{"voter remove 3"}, true},
		"two removed":    {[]string{"voter remove 3", "voter remove 2"}, false},
		"lost disk":      {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startListedCluster(t, 3)
				for _, command := range tt.commands {
					c.requireExit(0, "", command+" -yes")
				}
				c.requireNoWarning()
				if tt.newDisk {
					delete(c.disks, 3)
				}
				c.restart(3)
				c.requireNoWarning()
			})
		})
	}
}
