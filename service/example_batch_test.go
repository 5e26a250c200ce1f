package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// A table stands for a database with a primary key. Its first response is lost.
type table map[string]string

// insertAll is like INSERT … ON CONFLICT DO NOTHING.
func (t table) insertAll(rows map[string]string) error {
	wasEmpty := len(t) == 0
	maps.Copy(t, rows)
	if wasEmpty {
		return &net.OpError{Op: "read", Err: net.ErrClosed}
	}
	return nil
}

func ExampleHandleBatch() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	app, err := service.Open(ctx, service.Config{Broker: samsa.Config{MemoryLimit: 64 << 20}})
	if err != nil {
		log.Panic(err)
	}
	lines, db := service.JSON[string]("lines", nil), table{}

	service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []string) error {
		rows := make(map[string]string)
		for i, rec := range handle.CurrentBatch(ctx) {
			rows[fmt.Sprint(rec.Partition, "/", rec.Offset)] = batch[i] // so a repeat inserts nothing
		}
		err := db.insertAll(rows)
		if _, isDown := errors.AsType[*net.OpError](err); isDown {
			return handle.Later(10*time.Millisecond, err) // no line is at fault
		}
		fmt.Println(len(db), "rows")
		stop()
		return err
	}, service.Batch(3, time.Minute))

	for _, line := range []string{"starting", "listening", "ready"} {
		if err := lines.Send(ctx, app, line); err != nil {
			log.Panic(err)
		}
	}
	if err := app.Run(ctx); err != nil {
		log.Panic(err)
	}
	// Output: 3 rows
}
