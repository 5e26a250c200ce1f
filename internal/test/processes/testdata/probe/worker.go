package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport/tcp"
)

// work runs handlers in the group -group for the topic of the same name, and prints the key and value
// of each record that succeeds. A value is the record's sequence number within its key. If the key
// starts with "held", the record is postponed until the number in the file -limit exceeds its own.
func work(ctx context.Context, addrs []string) {
	client := must(samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: must(tcp.New(tcp.Config{}))}))
	cfg := handle.Config{
		Group: *group, Topics: []string{*group}, Logger: slog.Default(),
		Consumer: samsa.ConsumerConfig{Client: filepath.Base(os.Args[0]), CommitInterval: 50 * time.Millisecond, SessionTimeout: 10 * time.Second},
	}
	check(handle.Run(ctx, client, cfg, func(_ context.Context, rec samsa.Record) error {
		if strings.HasPrefix(string(rec.Key), "held") && must(strconv.Atoi(string(rec.Value))) >= must(strconv.Atoi(string(must(os.ReadFile(*limit))))) {
			return handle.Later(200*time.Millisecond, nil)
		}
		must(fmt.Printf("%s %s\n", rec.Key, rec.Value))
		return nil
	}))
	check(client.Close())
}
