package main

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestGroupResetShowsNewTopicsBeforeItAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create mail.eu -partitions 1")
		v.withInput("a\n").mustRun("produce mail.eu")
		consumer, err := v.client.NewConsumer(samsa.ConsumerConfig{Group: "mailer", Topics: []string{"mail.*"}})
		require.NoError(t, err)
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, consumer.Close())
		v.mustRun("topic create mail.us -partitions 1")
		v.withInput("a\nb\n").mustRun("produce mail.us")

		require.Regexp(t, `mail.us/0 +- +2\n`, v.requireExit(2, "Add -yes", "group reset mailer -to end"))
		v.mustRun("group reset mailer -to end -yes")
		require.Regexp(t, `mail.us/0 +2 +2 +0`, v.mustRun("group show mailer"))
	})
}
