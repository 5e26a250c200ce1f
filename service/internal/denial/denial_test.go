package denial

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

func denied(operation, resourceType, name string) error {
	return fmt.Errorf("%w: User:shop lacks the permission %s on %s %q", samsa.ErrDenied, operation, resourceType, name)
}

func TestHandlerNamesTheGrantOfEachResource(t *testing.T) {
	mail := Handler{Group: "mail", Topics: []string{"orders", "refunds", "eu.*.rides"}, State: "totals"}
	report := Handler{Group: "report", Topics: []string{topics.CronTopic("report")}}
	for _, c := range []struct {
		handler Handler
		err     error
		want    string
	}{
		{mail, denied("Describe", "topic", "receipts"), "send receipts"},
		{mail, denied("Write", "topic", "orders"), "send orders"},
		{mail, denied("Read", "topic", "prices"), "consume prices"},
		{mail, denied("Read", "topic", topics.StateOwnerTopic("prices")), "consume prices"},
		{mail, denied("Read", "topic", "refunds"), "handle refunds -group mail"},
		{mail, denied("Read", "topic", "eu.de.rides"), "handle 'eu.**' -group mail"},
		{mail, denied("Create", "topic", topics.WaitTopic("mail", "refunds")), "handle refunds -group mail"},
		{mail, denied("Write", "topic", "mail.dead"), "handle orders -group mail"},
		{mail, denied("Describe", "group", "former"), "handle orders -group former"},
		{mail, denied("Write", "transactional ID", "__random-1"), "handle orders -group mail"},
		{mail, denied("Write", "topic", "totals"), "state totals"},
		{mail, denied("Describe", "topic", topics.StateOwnerTopic("totals")), "state totals"},
		{mail, denied("Write", "topic", topics.JobCommandTopic("receipts")), "schedule receipts"},
		{mail, denied("Read", "group", topics.SchedulerGroup("receipts")), "schedule receipts"},
		{report, denied("Create", "topic", "report.dead"), "cron report"},
		{report, denied("Write", "transactional ID", topics.CronTopic("report")), "cron report"},
	} {
		got := c.handler.Explain(c.err)
		require.EqualError(t, got, c.err.Error()+"; run `samsa acl grant shop "+c.want+"`")
		require.ErrorIs(t, got, samsa.ErrDenied)
		require.Equal(t, got, Explain(got, samsa.MaySend, "other"), "the first explanation stands")
	}
}

func TestExplainLeavesErrorsThatNoGrantFixes(t *testing.T) {
	h := Handler{Group: "mail", Topics: []string{"orders"}}
	for _, err := range []error{
		nil, samsa.ErrDenied, denied("Write", "transactional ID", "own-id"),
		fmt.Errorf("%w, because of the ACL: deny", denied("Write", "topic", "receipts")),
	} {
		require.Equal(t, err, h.Explain(err))
	}
}

func TestIsRecognizesAQuotedDenial(t *testing.T) {
	require.True(t, Is(samsa.ErrDenied))
	require.True(t, Is(errors.New(denied("Write", "topic", "receipts").Error())))
	require.False(t, Is(errors.New("ann lacks the permission to refund")))
	require.False(t, Is(nil))
}
