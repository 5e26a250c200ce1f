package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// backupReportTimeout limits how long an unresponsive broker delays a backup's writer.
const backupReportTimeout = 2 * time.Second

// Report sends the state of an archive to all live brokers, once, and returns within 2 s. It
// succeeds if any broker accepts the report, because a health check combines the statuses of all
// brokers. Strings that are too long are truncated. If no broker knows the request, the error
// matches Unsupported.
func (bc BackupClient) Report(ctx context.Context, report protocol.BackupReport) error {
	_, err := bc.ReportAndListDamage(ctx, report)
	return err
}

// ReportAndListDamage is like [BackupClient.Report], and also returns the partitions that await
// [BackupClient.Repair].
func (bc BackupClient) ReportAndListDamage(ctx context.Context, report protocol.BackupReport) ([]partition.ID, error) {
	if report = truncateReport(report); report.Archive == "" {
		return nil, fmt.Errorf("%w: the archive has no name", partition.Malformed)
	}
	live := slices.DeleteFunc(slices.Clone(bc.router.View.Brokers()), func(b partition.Broker) bool { return b.Fenced })
	if len(live) == 0 {
		return nil, fmt.Errorf("%w: no broker is live", partition.NotAvailable)
	}
	ctx, cancel := context.WithTimeout(ctx, backupReportTimeout)
	defer cancel()
	errs, damaged := make([]error, len(live)), make([][]partition.ID, len(live))
	var wg sync.WaitGroup
	for i, b := range live {
		wg.Go(func() {
			resp, err := invoke(ctx, bc.router, protocol.ReportBackup, b.ID, report, func() bool { return true })
			if errs[i] = err; err == nil {
				errs[i], damaged[i] = resp.Code.Err(), resp.Damaged
			}
		})
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return slices.Concat(damaged...), nil
	}
	for i, err := range errs {
		if !errors.Is(err, transport.ErrUnknownKind) {
			return nil, fmt.Errorf("broker %d: %w", live[i].ID, err)
		}
	}
	return nil, fmt.Errorf("%w: the brokers are not Samsa brokers", partition.Unsupported)
}

func truncateReport(r protocol.BackupReport) protocol.BackupReport {
	r.Archive, r.Error = textfmt.Truncate(r.Archive, protocol.MaxArchiveName), textfmt.Truncate(r.Error, protocol.MaxBackupError)
	return r
}
