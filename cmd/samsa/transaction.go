package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
)

// maxListedPartitions limits the partitions that a line of text names for one transaction.
const maxListedPartitions = 5

const statusIdle = "idle"

func listTransactions(f *flagSet) func(*invocation) error {
	withIdle := f.Bool("all", false, "also list the idle transactional IDs, which count towards the brokers' limits")
	return func(c *invocation) error {
		all, err := c.client.Transactions(c.ctx)
		if err == nil && *withIdle {
			all, err = c.appendIdleIDs(all)
		}
		if len(all) == 0 {
			if err == nil {
				c.PrintInfo("no transaction is open")
			}
			return err
		}
		printErr := cli.PrintList(&c.Console, all, []any{"ID", "STATE", "AGE", "TIMEOUT", "OWNER", "PARTITIONS", "GROUPS"}, func(t samsa.TransactionInfo) []any {
			return []any{t.ID, t.Status, formatTransactionAge(t), t.Timeout, formatOwner(t), formatTransactionPartitions(t), cmp.Or(strings.Join(t.Groups, ","), "-")}
		})
		return cmp.Or(err, printErr) // the list is incomplete while a coordinator is unavailable
	}
}

// appendIdleIDs appends the other transactional IDs to the unfinished transactions, sorted by name.
func (c *invocation) appendIdleIDs(unfinished []samsa.TransactionInfo) ([]samsa.TransactionInfo, error) {
	listed, err := unexported.Router(c.client).Transactions().List(c.ctx, txn.ListRequest{})
	idle := make(map[string]samsa.TransactionInfo)
	for _, in := range listed {
		idle[in.Name] = samsa.TransactionInfo{
			ID: in.Name, Client: in.Client, Broker: in.Broker, Status: statusIdle,
			Timeout: time.Duration(in.TimeoutMs) * time.Millisecond, ProducerID: in.Producer.ID,
		}
	}
	for _, t := range unfinished {
		delete(idle, t.ID)
	}
	byID := func(a, b samsa.TransactionInfo) int { return cmp.Compare(a.ID, b.ID) }
	return append(unfinished, slices.SortedFunc(maps.Values(idle), byID)...), err
}

func formatTransactionAge(t samsa.TransactionInfo) string {
	switch {
	case t.Status == statusIdle:
		return "-"
	case t.Age < time.Second:
		return t.Age.String()
	}
	return t.Age.Round(time.Second).String()
}

func formatOwner(t samsa.TransactionInfo) string {
	owner := cmp.Or(t.Client, "unnamed")
	if t.Broker != 0 {
		owner += fmt.Sprintf(" (broker %d)", t.Broker)
	}
	return owner
}

func formatTransactionPartitions(t samsa.TransactionInfo) string {
	var names []string
	for _, p := range t.Partitions[:min(len(t.Partitions), maxListedPartitions)] {
		names = append(names, formatPartition(p))
	}
	if rest := len(t.Partitions) - len(names); rest > 0 {
		names = append(names, fmt.Sprintf("+%d", rest))
	}
	return cmp.Or(strings.Join(names, ","), "-")
}

// findUnfinishedTransaction asks only the ID's own coordinator, because another one may be unavailable.
func (c *invocation) findUnfinishedTransaction(id string) ([]txn.Info, error) {
	if !txn.ValidName(id) {
		return nil, nil
	}
	found, err := unexported.Router(c.client).Transactions().List(c.ctx, txn.ListRequest{Name: id, Unfinished: true})
	return found, cluster.WrapError("list transactions", err)
}

func abortTransaction(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		id := c.args[0]
		found, err := c.findUnfinishedTransaction(id)
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return fmt.Errorf("transactional ID %q has no open transaction; samsa transaction list shows those that have", id)
		}
		in := found[0]
		t := samsa.TransactionInfo{Client: in.Client, Broker: in.Broker, Status: "committing", Age: time.Duration(in.AgeMs) * time.Millisecond}
		if in.Verdict == txn.Aborted {
			t.Status = "aborting"
		}
		if in.Phase != txn.Open {
			return fmt.Errorf("transaction %q is already %s, and ends once its partitions are available; samsa status shows which are not", id, t.Status)
		}
		if err := c.confirm("abort transaction %s of %s, which has been open for %v", id, formatOwner(t), formatTransactionAge(t)); err != nil {
			return err
		}
		if err := c.client.AbortTransaction(c.ctx, id); errors.Is(err, samsa.ErrNoOpenTransaction) {
			return fmt.Errorf("transaction %q has ended in the meantime, and was not aborted", id)
		} else if err != nil {
			return c.wrapChangeError(err)
		}
		c.PrintInfo("transaction %s is aborted", id)
		return nil
	}
}
