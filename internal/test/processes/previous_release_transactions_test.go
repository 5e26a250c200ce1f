package processes

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// The previous release's client knows neither markers nor aborts, so the leader must hide them.
func (p releaseBinaries) testReadsOnlyCommittedRecords(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.new})
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "ledger"}))
	transactor, err := c.client.NewTransactor(samsa.TransactorConfig{})
	require.NoError(t, err)
	errAbort := errors.New("abort")
	transact := func(value string, whileOpen func() error) error {
		return transactor.Do(c.ctx, func(tx *samsa.Tx) error {
			require.NoError(t, errors.Join(tx.Send(samsa.Record{Topic: "ledger", Value: []byte(value)}), tx.Flush()))
			return whileOpen()
		})
	}
	commit := func() error { return nil }
	require.ErrorIs(t, transact("aborted", func() error { return errAbort }), errAbort)
	require.NoError(t, transact("first", commit))

	reader := exec.CommandContext(c.ctx, p.old, "reader", "-brokers", c.addrs[0], "-group", "ledger")
	reader.Stderr = os.Stderr
	out, err := reader.StdoutPipe()
	require.NoError(t, err)
	lines := bufio.NewScanner(out)
	require.ErrorIs(t, transact("open during the first fetch", func() error {
		require.NoError(t, reader.Start())
		require.True(t, lines.Scan())
		return errAbort
	}), errAbort)
	got := []string{lines.Text()}
	require.NoError(t, transact("end", commit))
	for lines.Scan() {
		got = append(got, lines.Text())
	}
	require.NoError(t, reader.Wait())
	require.Equal(t, []string{"first", "end", "first", "end"}, got)
}

// requireTransactionsUnsupported checks that a transaction fails before it begins, with the remedy.
// The IDs have different coordinators, which may run either release.
func (c *mixedReleaseCluster) requireTransactionsUnsupported() {
	for _, id := range []string{"a", "b", "c", "d"} {
		transactor, err := c.client.NewTransactor(samsa.TransactorConfig{ID: id})
		require.NoError(c, err)
		err = transactor.Do(c.ctx, func(*samsa.Tx) error { return errors.New("the transaction has begun") })
		require.ErrorIs(c, err, samsa.ErrUnsupported)
		require.NotErrorIs(c, err, samsa.ErrAborted, "trying again cannot help")
		require.ErrorContains(c, err, "earlier release")
		require.NoError(c, transactor.Close())
	}
	unfinished, err := c.client.Transactions(c.ctx)
	require.NoError(c, err)
	require.Empty(c, unfinished)
}
