package host

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport/tcp"
)

// DefaultShutdownTimeout is shorter than the 30 s that Kubernetes allows after SIGTERM.
const DefaultShutdownTimeout = 25 * time.Second

// These remedies appear in the errors for unprotected ports.
const (
	CertsRemedy    = "-certs DIR, with tls.crt, tls.key and ca.crt"
	InsecureRemedy = "On a network that you trust, -insecure does without"
)

// Options holds the settings that samsa serve and package service have in common. Its methods open no port
// and write no file, so a refused configuration has no effect.
type Options struct {
	ID              int
	Broker          samsa.Config  // the settings that need no translation; see BrokerConfig
	ShutdownTimeout time.Duration // negative for no limit
	ShutdownDelay   time.Duration // precedes ShutdownTimeout

	Archive                    string
	BackupInterval, BackupKeep time.Duration

	Native     Endpoint // the port for brokers and Go clients
	Voters     BrokerAddrs
	Certs      string
	BrokerName string
	Clients    []string // the certificate names that may use the native port; nil for all
	Insecure   bool

	SuperUser string // a principal that the broker makes a super user when it starts
}

// Flags is implemented by a flag.FlagSet, and by [Settings].
type Flags interface {
	cli.Flags
	IntVar(p *int, name string, value int, usage string)
	Int64Var(p *int64, name string, value int64, usage string)
}

// DefineFlags registers the flags. Their names also name environment variables, so none may be
// called addr or tls, which configure clients, or match [InjectedVariable].
func (o *Options) DefineFlags(f Flags) {
	o.Native.Flag, o.Native.AdvertiseFlag = "listen", "advertise"

	o.ID = cmp.Or(o.ID, 1)
	f.Func("id", "the broker's `number` in its cluster (default 1)", o.setID)
	f.StringVar(&o.Broker.Dir, "dir", "", "`directory` for the data. Without it, the data is in memory")
	f.Int64Var(&o.Broker.DiskLimit, "disk-bytes", 0, "`size` that -dir may reach. Near it, records are rejected (default no limit)")
	f.Int64Var(&o.Broker.MemoryLimit, "memory-bytes", 0, "`size` of the records that a broker without -dir keeps (default a quarter of the memory)")
	f.IntVar(&o.Broker.MaxPartitions, "max-partitions", 0, "highest `number` of partitions on this broker; -1 for no limit (default by the memory)")
	f.IntVar(&o.Broker.MaxGroups, "max-groups", 0, "highest `number` of groups; -1 for no limit (default by the memory)")
	f.IntVar(&o.Broker.MaxMembers, "max-members", 0, "highest `number` of members in all groups; -1 for no limit (default by the memory)")
	f.IntVar(&o.Broker.MaxOffsets, "max-offsets", 0, "highest `number` of committed offsets; -1 for no limit (default by the memory)")
	f.IntVar(&o.Broker.MaxTransactionalIDs, "max-transactional-ids", 0, "highest `number` of transactional IDs; -1 for no limit (default by the memory)")
	f.Int64Var(&o.Broker.MaxCommitBytes, "max-commit-bytes", 0, "largest `size` of one commit of offsets (default by the memory)")
	f.StringVar(&o.Broker.Rack, "rack", "", "`name` of the broker's rack or zone")
	f.Func("voters", "the cluster's voters, as a `list` such as 1=a:7070,2=b:7070,3=c:7070 (default this broker alone)", o.Voters.Set)
	f.DurationVar(&o.Broker.FoundingDelay, "founding-delay", 0, "`time` that a new sole voter listens for an existing cluster; negative for none (default up to 3s, by its address)")
	f.DurationVar(&o.Broker.MaxTransactionTimeout, "max-transaction-timeout", 0, "longest `time` for which a client may keep a transaction open (default 1h)")
	f.BoolVar(&o.Broker.VoterOnly, "voter-only", false, "vote, but hold no partitions")
	f.BoolVar(&o.Broker.DisableSelfHealing, "disable-self-healing", false, "leave repairs, lost brokers and the balance of leaders to an operator")
	f.DurationVar(&o.Broker.GroupExpiry, "group-expiry", 0, "running `time` after which a group that nobody uses is deleted (default never)")
	f.Int64Var(&o.Broker.DiskHeadroom, "disk-headroom-bytes", 0, "`size` that records leave free on the disk of -dir, for other programs (default none)")
	f.DurationVar(&o.ShutdownTimeout, "shutdown-timeout", DefaultShutdownTimeout, "`time` for handing over the partitions after SIGTERM")
	f.DurationVar(&o.ShutdownDelay, "shutdown-delay", 0, "`time` after SIGTERM for which /ready fails and all ports still serve, before -shutdown-timeout begins (default none)")

	f.StringVar(&o.Archive, "backup", "", "`directory` on another disk to back up to, and to recover from if the cluster starts empty")
	backupcmd.DefineIntervalFlag(f, "backup-interval", &o.BackupInterval)
	backupcmd.DefineKeepFlag(f, "backup-keep", &o.BackupKeep)

	f.StringVar(&o.Native.Listen, o.Native.Flag, "", "`address` for brokers, Go clients and the other commands (default the advertised address, or "+cli.DefaultAddr+")")
	f.StringVar(&o.Native.Advertise, o.Native.AdvertiseFlag, "", "`address` at which others reach -listen (default this broker's entry in -voters, or -listen)")
	f.StringVar(&o.Certs, "certs", "", "`directory` with the broker's tls.crt, tls.key and ca.crt; turns on TLS")
	f.StringVar(&o.BrokerName, "broker-name", "", "`name` in the certificate of each broker, if it is not the host")
	f.Func("clients", "`names` of the only client certificates that may use -listen, such as operator,shop (default all)", func(text string) error {
		if o.Clients = append(o.Clients, cli.SplitList(text)...); len(o.Clients) == 0 {
			return errors.New("give at least one name")
		}
		return nil
	})
	f.Func("add-super-user", "`name` of a login or certificate that becomes a super user of the ACLs at each start", func(text string) (err error) {
		if o.SuperUser, err = cli.ParsePrincipal(text); err != nil {
			return err
		}
		return acl.Change{AddSuperUsers: []string{o.SuperUser}}.Validate()
	})
	f.BoolVar(&o.Broker.RequireACLs, "require-acls", false, "enforce the ACLs from the start, even with an empty directory, and refuse to switch them off")
	f.BoolVar(&o.Insecure, "insecure", false, "accept other machines without TLS or login")
}

// BrokerID returns ID, which [Options.ValidateBroker] has found in range.
func (o *Options) BrokerID() samsa.BrokerID { return samsa.BrokerID(o.ID) }

// ValidateBroker validates the settings that concern neither the backup nor a port.
func (o *Options) ValidateBroker() error {
	const minLimitBytes = 16 << 20 // see samsa.Config.MemoryLimit and DiskLimit
	switch {
	case o.ID < 1 || o.ID > math.MaxInt32:
		return fmt.Errorf("-id is %d; broker IDs are from 1 to %d", o.ID, math.MaxInt32)
	case o.Broker.MemoryLimit != 0 && o.Broker.Dir != "":
		return errors.New("-memory-bytes limits a broker that has no directory; give it or -dir, not both")
	case o.Broker.MemoryLimit != 0 && o.Broker.MemoryLimit < minLimitBytes:
		return fmt.Errorf("-memory-bytes is %d; give 16MiB or more", o.Broker.MemoryLimit)
	case o.Broker.DiskLimit != 0 && o.Broker.Dir == "" && o.Broker.FS == nil:
		return errors.New("-disk-bytes limits a directory; give -dir too, or use -memory-bytes")
	case o.Broker.DiskLimit != 0 && o.Broker.DiskLimit < minLimitBytes:
		return fmt.Errorf("-disk-bytes is %d; give 16MiB or more", o.Broker.DiskLimit)
	case o.Broker.VoterOnly && len(o.Voters.Without(o.BrokerID())) == 0 && o.Broker.Transport == nil:
		return errors.New("a broker with -voter-only holds no partitions; name the brokers that do in -voters")
	case o.ShutdownTimeout == 0:
		return errors.New("-shutdown-timeout is 0; give a time such as 25s, or forever")
	case o.ShutdownDelay < 0:
		return errors.New("-shutdown-delay is negative or unlimited; give a time such as 5s, or 0 for none")
	}
	return nil
}

// BackupStore returns the store that Archive names, or else fallback, which may be nil.
func (o *Options) BackupStore(fallback backup.Store) (store backup.Store, err error) {
	archive, store := o.Archive, fallback
	switch {
	case o.BackupInterval != 0 && o.BackupInterval < time.Millisecond:
		err = fmt.Errorf("-backup-interval is %v; give 1ms or more", o.BackupInterval)
	case o.BackupKeep != 0 && o.BackupKeep != -1 && o.BackupKeep < time.Second:
		err = fmt.Errorf("-backup-keep is %v; give 1s or more, or -1 for no limit", o.BackupKeep)
	case archive != "":
		store, err = backupcmd.OpenDir(archive)
	case store != nil && filepath.IsAbs(store.String()): // the name of a backup.Dir
		archive = store.String()
	case store == nil && (o.BackupInterval != 0 || o.BackupKeep != 0):
		err = errors.New("-backup-interval and -backup-keep need -backup with the archive's directory")
	}
	if err == nil && archive != "" && o.Broker.Dir != "" {
		err = backupcmd.CheckSeparate(archive, o.Broker.Dir)
	}
	return store, err
}

// CompleteNative derives the missing addresses of the native port.
func (o *Options) CompleteNative() error {
	if IsOff(o.Native.Listen) {
		return errors.New("-listen cannot be off; -listen 0 takes any free port")
	}
	if addr := cmp.Or(o.Native.Advertise, o.Voters[o.BrokerID()], o.Native.Listen, "0"); addr == "0" || strings.HasSuffix(addr, ":0") {
		o.Broker.FoundingDelay = cmp.Or(o.Broker.FoundingDelay, -1) // the broker of a cluster would have been given a fixed address
	}
	return o.Native.Complete(cli.DefaultAddr, o.Voters[o.BrokerID()], "voters")
}

// ValidateSecurity refuses to exchange data with other machines on the native port without mutual TLS.
func (o *Options) ValidateSecurity() error {
	switch id, remoteVoter := o.Voters.firstRemote(); {
	case o.Certs != "":
	case o.Clients != nil:
		return errors.New("-clients lists the names in certificates, so it needs " + CertsRemedy)
	case o.Insecure:
	case o.Native.IsRemote():
		return fmt.Errorf("-listen %s is open to other machines, so it needs mutual TLS: give %s. %s", o.Native.Listen, CertsRemedy, InsecureRemedy)
	case remoteVoter:
		return fmt.Errorf("voter %d at %s is on another machine, so it needs mutual TLS: give %s. %s", id, o.Voters[id], CertsRemedy, InsecureRemedy)
	}
	return nil
}

// ValidateReachability applies [Endpoint.ValidateReachability] to the native port.
func (o *Options) ValidateReachability() error {
	return o.Native.ValidateReachability(o.BrokerID(), o.Voters, "voters")
}

// ParseClusterAddrs parses the list of brokers that a client dials, and refuses other machines without TLS.
func (o *Options) ParseClusterAddrs(list string) (addrs []string, err error) {
	for _, addr := range cli.SplitList(list) {
		if addr, err = parseHostPort(addr); err != nil {
			return nil, err
		}
		if !isLoopback(addr) && o.Certs == "" && !o.Insecure {
			return nil, fmt.Errorf("%s is on another machine, so it needs mutual TLS: give %s. %s", addr, CertsRemedy, InsecureRemedy)
		}
		addrs = append(addrs, addr)
	}
	if len(addrs) == 0 {
		return nil, errors.New("give at least one address, such as a:7070")
	}
	return addrs, nil
}

// BrokerConfig returns the configuration of a broker that others reach at addr.
func (o *Options) BrokerConfig(addr string) samsa.Config {
	cfg := o.Broker
	cfg.ID, cfg.Addr = o.BrokerID(), addr
	if o.Clients != nil {
		cfg.Authorize = o.authorizeClient
	}
	if len(o.Voters) > 0 {
		cfg.Voters = nil
	}
	for _, id := range slices.Sorted(maps.Keys(o.Voters)) {
		voter := samsa.Voter{ID: id, Addr: o.Voters[id]}
		if id == cfg.ID {
			voter.Addr = cfg.Addr // the list may have port 0
		}
		cfg.Voters = append(cfg.Voters, voter)
	}
	return cfg
}

// authorizeClient applies Clients, and then the application's own rules.
func (o *Options) authorizeClient(r samsa.Request) error {
	if !slices.Contains(o.Clients, r.Peer.Name) {
		return fmt.Errorf("-clients of broker %d does not list %q", o.ID, r.Peer.Name)
	}
	if o.Broker.Authorize != nil {
		return o.Broker.Authorize(r)
	}
	return nil
}

// Transport returns the transport of a broker that accepts on listener, or of a client if that is nil.
func (o *Options) Transport(listener net.Listener, logger *slog.Logger) (t *tcp.TCP, err error) {
	cfg := tcp.Config{Listener: listener, BrokerName: o.BrokerName, Plain: o.Insecure, Logger: logger}
	if o.Certs != "" {
		if cfg.TLS, err = LoadCertificates(o.Certs); err != nil {
			return nil, err
		}
	}
	return tcp.New(cfg)
}

// LoadCertificates loads the files in dir. The result follows changes to them, as [tcp.Files] describes.
func LoadCertificates(dir string) (func() (*tls.Config, error), error) {
	load := tcp.Files(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), filepath.Join(dir, "ca.crt"))
	if _, err := load(); err != nil {
		return nil, fmt.Errorf("-certs %s needs tls.crt, tls.key and ca.crt: %w", dir, err)
	}
	return load, nil
}
