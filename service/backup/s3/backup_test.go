package s3_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/s3/internal/weedtest"
	"github.com/stretchr/testify/require"
)

func newCluster(t *testing.T) *samsa.Client {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	return broker.Client()
}

// send appends a record of 100 kB to the topic "orders".
func send(t *testing.T, client *samsa.Client, key int) {
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders", Key: fmt.Append(nil, key), Value: make([]byte, 100_000)})
	require.NoError(t, err)
}

func awaitArchivedRecords(t *testing.T, store backup.Store, n int) {
	require.Eventually(t, func() bool {
		for p, err := range backup.Points(t.Context(), store) {
			return err == nil && !p.Partial && p.Records == int64(n)
		}
		return false
	}, 2*time.Minute, 10*time.Millisecond)
}

func TestTwoWritersShareArchiveFromWhichClusterRecovers(t *testing.T) {
	cfg, client := newArchive(t), newCluster(t)
	t.Parallel()
	report, err := backup.Recover(t.Context(), client, open(t, cfg))
	require.NoError(t, err)
	require.Zero(t, report.Point.Number)

	var stops []func()
	for range 2 {
		ctx, cancel := context.WithCancel(t.Context())
		store, done := open(t, cfg), make(chan error, 1)
		go func() { done <- backup.Run(ctx, client, store, backup.Config{Interval: 50 * time.Millisecond}) }()
		stops = append(stops, func() {
			cancel()
			require.NoError(t, <-done)
		})
	}
	const records = 6
	for i := range records {
		if i == records/2 {
			stops[0]()
		}
		send(t, client, i)
		awaitArchivedRecords(t, open(t, cfg), i+1)
	}
	stops[1]()

	reader := cfg
	reader.AccessKey = weedtest.ReaderKey
	_, err = backup.Verify(t.Context(), open(t, reader), backup.VerifyConfig{Deep: true})
	require.NoError(t, err)
	_, err = backup.Restore(t.Context(), newCluster(t), open(t, reader), backup.RestoreConfig{})
	require.NoError(t, err, "a drill needs no permission to write")

	recovered := newCluster(t)
	_, err = backup.Recover(t.Context(), recovered, open(t, cfg))
	require.NoError(t, err)
	n := 0
	for rec, err := range recovered.Topic("orders").Partition(0).Range(t.Context(), 0, -1) {
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(n), string(rec.Key))
		n++
	}
	require.Equal(t, records, n)
	_, err = backup.Once(t.Context(), client, open(t, cfg), backup.Config{})
	require.ErrorIs(t, err, backup.ErrForeign, "the archive has passed to the recovered cluster")
}

func TestRecoverFailsWithWrongPasswordOrBucket(t *testing.T) {
	wrongPassword, wrongBucket := newArchive(t), newArchive(t)
	wrongPassword.SecretKey, wrongBucket.Bucket = "wrong", "missing"
	t.Parallel()
	_, err := backup.Recover(t.Context(), newCluster(t), open(t, wrongPassword))
	require.ErrorIs(t, err, fs.ErrPermission)
	_, err = backup.Recover(t.Context(), newCluster(t), open(t, wrongBucket))
	require.ErrorContains(t, err, "create the bucket")
}

func TestBackupRefusesServerThatIgnoresCondition(t *testing.T) {
	cfg, forward := newArchive(t), forwarder(t)
	cfg.Endpoint = serve(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("If-None-Match")
		r.Header.Del("Authorization") // the signature covers the condition
		forward.ServeHTTP(w, signer.SignV4(*r, cfg.AccessKey, cfg.SecretKey, "", "us-east-1"))
	})
	client := newCluster(t)
	send(t, client, 0)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.ErrorIs(t, backup.Run(ctx, client, open(t, cfg), backup.Config{}), backup.ErrUnsuitableStore)
	points, err := list(t, open(t, cfg), "points")
	require.NoError(t, err)
	require.Empty(t, points)
}
