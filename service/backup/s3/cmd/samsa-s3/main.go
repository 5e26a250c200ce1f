// Samsa-s3 has the backup commands of samsa, for archives in S3 as well as in directories.
//
//	samsa-s3 backup run s3://bucket/prefix -addr a:7070
//	samsa-s3 backup restore 's3://bucket/prefix?endpoint=host:9000' -dir data -adopt
//
// The URL's parameters are endpoint, region and credentials=role. Without the last one, credentials
// come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from the files of the AWS command.
package main

import (
	"context"
	"flag" //nolint:depguard // a program has flags
	"os"
	"os/signal" //nolint:depguard // a program may handle signals
	"strings"
	"syscall"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/s3"
)

var program = backupcmd.Program{
	Name:  "samsa-s3",
	Store: func(cli.Flags) func(string) (backup.Store, error) { return openArchive },
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second interrupt ends the program at once
	code := program.Run(ctx, flag.NewFlagSet("", flag.ContinueOnError), os.Args[1:], cli.StandardConsole())
	stop()
	os.Exit(code) //nolint:forbidigo // main sets the exit code
}

func openArchive(archive string) (backup.Store, error) {
	if !strings.HasPrefix(strings.ToLower(strings.TrimSpace(archive)), "s3:") {
		return backupcmd.OpenDir(archive)
	}
	cfg, err := s3.ParseURL(archive)
	if err != nil {
		return nil, cli.UsageError(err.Error())
	}
	return s3.New(cfg)
}
