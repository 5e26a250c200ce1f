package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/backup"
)

// backupOptions holds the flags of samsa serve that begin with -backup.
type backupOptions struct {
	archive        string
	interval, keep time.Duration
	store          backup.Store // set by complete; nil without -backup
}

func (o *backupOptions) defineFlags(f *flagSet) {
	f.StringVar(&o.archive, "backup", "", "`directory` on another disk to back up to, and to recover from if the cluster starts empty")
	backupcmd.DefineIntervalFlag(f, "backup-interval", &o.interval)
	backupcmd.DefineKeepFlag(f, "backup-keep", &o.keep)
}

func (o *backupOptions) complete(dataDir string) (err error) {
	if o.archive == "" {
		if o.interval != 0 || o.keep != 0 {
			return errors.New("-backup-interval and -backup-keep need -backup with the archive's directory")
		}
		return nil
	}
	if o.store, err = backupcmd.OpenDir(o.archive); err == nil && dataDir != "" {
		err = backupcmd.CheckSeparate(o.archive, dataDir)
	}
	return err
}

var errRecovering = errors.New("the broker has not finished the recovery from its backup")

// A recoveryGate keeps clients out until the recovery is done. A client that created a topic first would
// make an empty cluster look as if it needed no recovery, and one that wrote to an old directory would reuse
// offsets. A nil gate is open.
type recoveryGate struct {
	once    sync.Once
	decided chan struct{}
	err     error // why the gate never opens; valid once decided is closed
}

func newRecoveryGate() *recoveryGate { return &recoveryGate{decided: make(chan struct{})} }

// decide opens the gate if err is nil, and otherwise fails all requests with it. Only the first call counts.
func (g *recoveryGate) decide(err error) {
	if g != nil {
		g.once.Do(func() {
			g.err = err
			close(g.decided)
		})
	}
}

// check returns an error unless the gate is open.
func (g *recoveryGate) check() error {
	if g == nil {
		return nil
	}
	select {
	case <-g.decided:
		return g.err
	default:
		return errRecovering
	}
}

// guard returns a Config.Authorize that applies next, which may be nil, and then waits for the gate.
// Operators do not wait, because the cluster may need them before it can recover.
func (g *recoveryGate) guard(next func(samsa.Request) error) func(samsa.Request) error {
	if g == nil {
		return next
	}
	return func(r samsa.Request) error {
		if next != nil {
			if err := next(r); err != nil {
				return err
			}
		}
		if r.Operation == samsa.OpDescribe || r.Operation == samsa.OpOperate {
			return nil
		}
		<-g.decided
		return g.err
	}
}

// recoverFromBackup restores an empty cluster, and checks any other against the archive. If ctx ends, it
// returns nil, and the next start continues.
func (s *server) recoverFromBackup(ctx context.Context) error {
	s.logger.Info("checking the backup; an empty cluster is restored", "archive", s.backup.store.String())
	report, err := backup.Recover(ctx, s.broker.Client(), s.backup.store)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("-backup: %w", backupcmd.Explain(err))
	}
	if p := report.Point; err == nil && p.Number != 0 {
		s.logger.Info("recovered from the backup", "point", p.Number, "point_time", p.Time, "topics", len(report.Topics), "groups", len(report.Groups))
	}
	return nil
}

// startBackup runs the backup in the background. The returned function makes a last point, and waits for
// that until its context ends.
//
// A backup that cannot continue does not stop the broker. It logs an error, and becomes a health problem.
func (s *server) startBackup() (finish func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	client, result := s.broker.Client(), make(chan error, 1)
	go func() {
		result <- backup.Run(ctx, client, s.backup.store, backup.Config{Interval: s.backup.interval, Keep: s.backup.keep, Logger: s.logger})
	}()
	return func(limit context.Context) error {
		cancel()
		err := awaitLastPoint(limit, client, result)
		cluster.Of(client).Backups.Remove(s.backup.store.String()) // Shutdown need not try again
		switch {
		case err == nil:
			return nil
		case len(client.Cluster().Brokers) == 1:
			return fmt.Errorf("the archive may lack the newest records: %w", err)
		}
		// This is normal for the last brokers of a cluster that is being stopped.
		s.logger.Warn("no last backup point", "error", err)
		return nil
	}
}

// awaitLastPoint returns the result of a backup that is stopping, unless it cannot come in time.
func awaitLastPoint(ctx context.Context, client *samsa.Client, result <-chan error) error {
	for {
		select {
		case err := <-result:
			return backupcmd.Explain(err)
		case <-ctx.Done():
			return errors.New("the last point took more than half of -shutdown-timeout")
		case <-time.After(time.Second):
			if client.Cluster().Controller == 0 {
				return errors.New("the cluster has no quorum")
			}
		}
	}
}
