package main

import (
	"database/sql"
	"encoding/json"
	"flag"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// The root module, which has the command, has no database to run its statements in.
func TestPrintedSQLCarriesOffsetsOverToANewTopicID(t *testing.T) {
	ctx, root := t.Context(), t.TempDir()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	link, err := tcp.New(tcp.Config{Listener: listener})
	require.NoError(t, err)
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: listener.Addr().String(), Transport: link})
	require.NoError(t, err)
	defer broker.Close()
	client, db := broker.Client(), openBooks(ctx, filepath.Join(root, "books.db")+"?"+sqliteSettings)
	defer db.Close()

	// requireNext sends a value, which must be the first that the group has not processed in the topic.
	requireNext := func(topic, value string) {
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte(value)})
		require.NoError(t, err)
		offsets := sqloffsets.New(db, "books")
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{topic}, ExternalOffsets: offsets})
		require.NoError(t, err)
		defer consumer.Close()
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, value, string(recs[0].Value))
		require.NoError(t, offsets.Do(ctx, recs[0], func(*sql.Tx) error { return nil }))
	}
	runWithSQL := func(line string) {
		var out strings.Builder
		args := append(strings.Fields(line), filepath.Join(root, "backups"), "-json", "-tls=", "-addr", listener.Addr().String())
		require.Zero(t, backupcmd.Program{}.Run(ctx, flag.NewFlagSet("", flag.ContinueOnError), args, cli.Console{Out: &out, Err: t.Output()}))
		var report struct{ SQL []string }
		require.NoError(t, json.Unmarshal([]byte(out.String()), &report))
		for _, statement := range report.SQL {
			_, err := db.ExecContext(ctx, statement)
			require.NoError(t, err)
		}
	}

	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 1}))
	requireNext("orders", "archived")
	runWithSQL("once")
	runWithSQL("restore -new-ids -rename orders=copy")
	requireNext("copy", "new in the copy")
	requireNext("orders", "new in the original")
	require.NoError(t, client.DeleteTopic(ctx, "orders"))
	runWithSQL("restore -new-ids")
	requireNext("orders", "new after the restore")
}
