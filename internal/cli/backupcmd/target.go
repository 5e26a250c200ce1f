package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/quorum"
)

// A target is the cluster on which a command works: a running one, or a broker that the command itself
// opens in a stopped broker's directory.
type target struct {
	timeout time.Duration
	dialer  cli.Dialer
	source  func(context.Context) (*samsa.Client, error) // replaces dialer, if it is not nil

	dir       string
	running   bool           // validate moves dir to the dialer
	mayCreate bool           // dir need not be a broker's directory yet
	id        samsa.BrokerID // 0 for the ID in dir, or the default
}

// defineClusterFlags registers the flags that name a running cluster.
func (p Program) defineClusterFlags(f cli.Flags) *target {
	t := p.defineCommonFlags(f)
	if p.Source == nil {
		t.dialer.DefineFlags(f)
	}
	return t
}

// defineClusterOrDirFlags lets -dir name a stopped broker, if the cluster is Samsa's. A running one takes
// another flag, because scripts rely on these commands to refuse it.
func (p Program) defineClusterOrDirFlags(f cli.Flags) *target {
	t := p.defineCommonFlags(f)
	if p.Source == nil {
		t.dialer.DefineNetworkFlags(f)
		cli.DefineDirFlag(f, &t.dir, "data `directory` of a single broker that is stopped, instead of a running cluster")
		f.BoolVar(&t.running, "running", false, "the broker in -dir is running; reach its cluster through it")
	}
	return t
}

func (p Program) defineCommonFlags(f cli.Flags) *target {
	t := new(target)
	f.DurationVar(&t.timeout, "timeout", cli.DefaultTimeout, "`time` to wait for the cluster")
	if p.Source != nil {
		t.source = p.Source(f)
	}
	return t
}

// defineCreateFlags lets -dir name a directory that is empty or missing.
func (t *target) defineCreateFlags(f cli.Flags) {
	t.mayCreate = true
	f.Func("id", "the `number` of the broker that will use an empty -dir (default 1)", func(text string) error {
		id, err := strconv.ParseInt(text, 10, 32)
		if t.id = samsa.BrokerID(id); err != nil || id < 1 {
			return errors.New("give a broker ID, such as 1")
		}
		return nil
	})
}

// validate checks the flags. archive is empty if the command has none.
func (t *target) validate(archive string) error {
	switch {
	case t.running && (t.dir == "" || t.id != 0):
		return cli.UsageError("-running needs -dir, and takes no -id")
	case t.running:
		t.dialer.Dir, t.dir = t.dir, ""
	case t.dir == "" && t.id != 0:
		return cli.UsageError("-id is the ID of the broker in -dir; give both or neither")
	case t.dir == "":
		return nil
	case t.dialer.HasAddrFlag():
		return cli.UsageError("-dir names a stopped broker, and -addr a running one; give one of them")
	case archive != "" && !urlScheme.MatchString(archive):
		return CheckSeparate(archive, t.dir)
	}
	return nil
}

const errInterrupted = cli.UnfinishedError("interrupted; repeat the command to continue")

// withClient calls do with a client of the cluster.
func (t *target) withClient(ctx context.Context, con *cli.Console, do func(*samsa.Client) error) error {
	if t.dir != "" {
		broker, err := t.openBroker(ctx, con)
		if err != nil && ctx.Err() != nil {
			return errInterrupted
		} else if err != nil {
			return err
		}
		err = do(broker.Client())
		return errors.Join(cmp.Or(broker.Err(), err), broker.Close())
	}
	client, err := t.dial(ctx, con)
	if err != nil {
		return err
	}
	return errors.Join(do(client), client.Close())
}

func (t *target) dial(ctx context.Context, con *cli.Console) (*samsa.Client, error) {
	if t.source == nil {
		return t.dialer.Dial(ctx, con, t.timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	return t.source(ctx)
}

// openBroker opens a broker without a network in t.dir, and waits until it is ready.
func (t *target) openBroker(ctx context.Context, con *cli.Console) (*samsa.Broker, error) {
	if err := t.checkOwner(con); err != nil {
		return nil, err
	}
	id, err := t.inspectDir(ctx)
	if errors.Is(err, samsa.ErrLocked) {
		return nil, fmt.Errorf("a broker is running in %s; stop it, or add -running to work on its cluster", t.dir)
	} else if err != nil {
		return nil, err
	}
	broker, err := samsa.Open(ctx, samsa.Config{ID: cmp.Or(t.id, id), Dir: t.dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	if err = broker.Ready(ctx); err == nil && len(broker.Client().Cluster().Brokers) > 1 {
		err = t.notSingleError()
	}
	if err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	return broker, nil
}

// checkOwner keeps root from leaving files that the broker's user cannot open. For a new broker it only
// warns, because that user is not known yet.
func (t *target) checkOwner(con *cli.Console) error {
	if os.Geteuid() != 0 {
		return nil
	}
	if info, err := os.Stat(filepath.Join(t.dir, "broker")); err == nil {
		if user := ownerOf(info); user != 0 {
			return fmt.Errorf("the broker in %s runs as user %d, who could not open files that root writes; run the command as that user", t.dir, user)
		}
		return nil
	}
	for dir := resolvePath(t.dir); t.mayCreate && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil {
			if user := ownerOf(info); user != 0 {
				con.Warn("%s belongs to user %d, but the restored files will belong to root; if the broker runs as that user, run chown -R %[2]d %s afterwards", dir, user, cli.QuoteForShell(t.dir))
			}
			break
		}
	}
	return nil
}

// inspectDir returns the ID of the directory's broker, or 0 if it has none yet. It refuses the directory
// of a cluster's member, which must not be opened without the others.
func (t *target) inspectDir(ctx context.Context) (samsa.BrokerID, error) {
	isBrokerDir, err := datadir.IsBrokerDir(log.OS(), t.dir)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return 0, err
	case isArchive(t.dir):
		return 0, archiveAsDataDirError(t.dir)
	case cli.LocalBrokerCount(t.dir) > 0:
		return 0, fmt.Errorf("%s has the data of several brokers; "+
			"run them with samsa serve -local-brokers, and add -running to this command", t.dir)
	case !isBrokerDir && t.mayCreate:
		return 0, nil
	case !isBrokerDir:
		return 0, fmt.Errorf("%s is not a broker's data directory; give -dir the directory that has the file \"broker\"", t.dir)
	}
	plan, err := samsa.PlanRecovery(ctx, samsa.RecoveryConfig{Dirs: []string{t.dir}}) // only reads
	switch {
	case err == nil && (plan.Founder == 0 || len(plan.FormerVoters) > 0):
		return 0, t.notSingleError()
	case err == nil, errors.Is(err, samsa.ErrLocked), errors.Is(err, samsa.ErrCorrupt), errors.As(err, new(*fs.PathError)), ctx.Err() != nil:
		return plan.Founder, errors.Unwrap(err)
	}
	return t.inspectDirWithoutMetadata()
}

// inspectDirWithoutMetadata accepts the directory of a single broker that was stopped during its first
// start. Any other directory without metadata belongs to a broker that has no vote.
func (t *target) inspectDirWithoutMetadata() (samsa.BrokerID, error) {
	files, err := datadir.ReadStoppedBrokerDir(log.OS(), t.dir)
	if err != nil {
		return 0, err
	}
	inventory, err := files.Inventory()
	if err != nil {
		return 0, err
	}
	stored, err := quorum.ReadStored(log.OS(), filepath.Join(t.dir, "__cluster"), quorum.Member{ID: inventory.Broker, Directory: inventory.Directory},
		func([]byte) error { return nil }, func(log.Offset, []byte) error { return nil })
	if err != nil {
		return 0, err
	}
	neverJoined := !stored.IsMember && stored.Cluster == quorum.Stored{}.Cluster
	if len(inventory.Replicas) == 0 && (neverJoined || len(stored.Members) == 1) {
		return inventory.Broker, nil
	}
	return 0, t.notSingleError()
}

func (t *target) notSingleError() error {
	return fmt.Errorf("%s belongs to a cluster of several brokers; start them, and give -addr instead of -dir", t.dir)
}
