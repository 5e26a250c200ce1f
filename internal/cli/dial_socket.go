package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host/adminsocket"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/datadir"
)

const dirHint = "For a broker on this machine, give its data directory with -dir"

// DefineDirFlag registers -dir.
func DefineDirFlag(f Flags, dir *string, usage string) {
	f.Func("dir", usage, func(text string) error {
		if *dir = text; text == "" { // an unset variable in a script must not select the cluster in SAMSA_ADDR
			return errors.New("give the path of a directory")
		}
		return nil
	})
}

// Dial connects to the cluster that the first of these names: -dir, -addr or SAMSA_ADDR, and the address of
// a local samsa serve. If no broker responds within the timeout, the error says what to correct.
//
// SAMSA_DIR selects no cluster. A script may have set it to start one broker, and expect its commands to
// reach another at the default address, or to fail while that one is down.
func (n *Dialer) Dial(ctx context.Context, con *Console, timeout time.Duration) (*samsa.Client, error) {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	switch {
	case n.Dir == "":
		return n.dialNetwork(ctx, con, timeout)
	case n.HasAddrFlag():
		return nil, UsageError("-dir and -addr both name a cluster; give one of them")
	}
	return dialSocket(ctx, n.Dir)
}

func dialSocket(ctx context.Context, dir string) (*samsa.Client, error) {
	if count := LocalBrokerCount(dir); count > 0 {
		dir = LocalBrokerDir(dir, 1, count)
	}
	client, err := adminsocket.Dial(ctx, dir)
	if err == nil {
		return client, nil
	}
	switch isBrokerDir, _ := datadir.IsBrokerDir(log.OS(), dir); {
	case !errors.Is(err, adminsocket.ErrUnreachable):
		return nil, fmt.Errorf("the broker in %s does not respond, or has not joined a cluster yet; see its log: %w", dir, err)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("only the owner of %s may connect; run the command as the broker's user\n%w", dir, err)
	case !isBrokerDir:
		return nil, fmt.Errorf("%s is not a broker's data directory; name the directory that has the file \"broker\"\n%w", dir, err)
	}
	return nil, fmt.Errorf("no broker listens in %s; start it. A program that calls samsa.Open itself must also call ops.ListenAdmin\n%w", dir, err)
}
