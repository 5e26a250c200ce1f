package page

import (
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

// These limits keep the overview small while many producers are busy.
const (
	maxTransactionsShown       = 20
	maxPartitionsInTransaction = 5
)

// A transactionRow is a row of the overview's table of unfinished transactions.
type transactionRow struct {
	samsa.TransactionInfo
	Badge           badge
	ShownPartitions []samsa.TopicPartition
}

// newTransactionRows returns the oldest transactions of a report.
func newTransactionRows(r health.Report) (rows []transactionRow) {
	for _, t := range r.Transactions[:min(len(r.Transactions), maxTransactionsShown)] {
		row := transactionRow{t, badge{Text: t.Status}, t.Partitions[:min(len(t.Partitions), maxPartitionsInTransaction)]}
		if slices.ContainsFunc(r.Problems, func(p health.Problem) bool { return p.Transaction == t.ID }) {
			row.Badge.Tone = toneWarn
		}
		rows = append(rows, row)
	}
	return rows
}
