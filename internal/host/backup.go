package host

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

// recoverFromBackup restores an empty cluster, and checks any other against the archive. If ctx ends, it
// returns nil, and the next start continues.
func (in *Instance) recoverFromBackup(ctx context.Context) error {
	in.cfg.Logger.Info("checking the backup", "archive", in.cfg.Store.String())
	report, err := backup.Recover(ctx, in.Client, in.cfg.Store)
	if err != nil && ctx.Err() == nil {
		return in.cfg.Explain(referToRestore(err))
	}
	if p := report.Point; err == nil && p.Number != 0 {
		in.cfg.Logger.Info("recovered from the backup", "point", p.Number, "point_time", p.Time, "topics", len(report.Topics), "groups", len(report.Groups))
	}
	return nil
}

// referToRestore says where the options that an error recommends belong, because a recovery has none.
func referToRestore(err error) error {
	if !strings.Contains(err.Error(), "RestoreConfig.") {
		return err
	}
	return fmt.Errorf("%w. A start has no such options; call backup.Restore with them first", err)
}

type runningBackup struct {
	cancel context.CancelFunc
	result chan error
}

// startBackup runs the backup until finishBackup is called, or the client is closed.
//
// A backup that cannot continue stops nothing else, because a restart would not help. It logs an ERROR, and
// becomes a health problem.
func (in *Instance) startBackup() {
	ctx, cancel := context.WithCancel(context.Background())
	b := &runningBackup{cancel, make(chan error, 1)}
	in.backup.Store(b)
	go func() {
		defer cancel()
		o := in.cfg.Options
		b.result <- backup.Run(ctx, in.Client, in.cfg.Store, backup.Config{Interval: o.BackupInterval, Keep: o.BackupKeep, Logger: in.cfg.Logger})
	}()
}

// backupHasStopped reports whether the backup has ended by itself.
func (in *Instance) backupHasStopped() bool {
	b := in.backup.Load()
	return b != nil && len(b.result) > 0
}

// finishBackup stops the backup, if it runs, and waits for its last point.
func (in *Instance) finishBackup(ctx context.Context) error {
	b := in.backup.Load()
	if b == nil {
		return nil
	}
	b.cancel()
	err := in.awaitLastPoint(ctx, b.result)
	unexported.Client(in.Client).Backups.Remove(in.cfg.Store.String()) // Shutdown need not try again
	switch {
	case err == nil, in.Broker == nil && errors.Is(err, cluster.ErrBackupContinues): // Run has logged a warning
		return nil
	case in.Broker == nil || len(in.Client.Cluster().Brokers) == 1:
		return fmt.Errorf("the archive may lack the newest records: %w", err)
	}
	// This is normal for the last brokers of a cluster that is being stopped.
	in.cfg.Logger.Warn("no last backup point", "error", err)
	return nil
}

// awaitLastPoint returns the result of a backup that is stopping, unless it cannot come in time.
func (in *Instance) awaitLastPoint(ctx context.Context, result <-chan error) error {
	var halfTime <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		halfTime = time.After(time.Until(deadline) / 2)
	}
	for {
		select {
		case err := <-result:
			return in.cfg.Explain(err)
		case <-halfTime:
			return errors.New("the last point took more than half of -shutdown-timeout")
		case <-time.After(time.Second):
			if in.Client.Cluster().Controller == 0 {
				return errors.New("the cluster has no quorum")
			}
		}
	}
}
