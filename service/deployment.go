package service

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/service/backup"
)

// A mode says how an App reaches its cluster.
type mode int

const (
	modeStandalone      mode = iota // a broker without a port
	modeTCP                         // a broker with a port
	modeCustomTransport             // a broker on Config.Broker.Transport
	modeDial                        // a client of the brokers in SAMSA_ADDR
	modeClient                      // Config.Client
)

// A deployment is a Config with its variables applied.
type deployment struct {
	host.Options
	mode      mode
	store     backup.Store
	addrs     []string // SAMSA_ADDR
	hosts     []string // Config.Hosts
	settings  host.Settings
	variables []host.Variable
	hasEnv    bool // Config.Env is set, although it may have none of Samsa's variables

	maxJobIDs, maxStateKeys int
}

// newDeployment validates cfg. It opens no port and writes no file.
func newDeployment(cfg Config) (*deployment, error) {
	d := &deployment{store: cfg.Backup, settings: make(host.Settings), variables: host.Variables(cfg.Env),
		ID: int(cfg.Broker.ID), Broker: cfg.Broker, ShutdownTimeout: cfg.ShutdownTimeout, ShutdownDelay: cfg.ShutdownDelay,
		BackupInterval: cfg.BackupInterval, BackupKeep: cfg.BackupKeep,
		Native: host.Endpoint{Listen: cfg.Listen, Advertise: cfg.Broker.Addr}, Certs: cfg.Certs, BrokerName: cfg.BrokerName, Insecure: cfg.Insecure}
	for _, name := range cfg.Hosts {
		if err := host.ValidateHostName(name); err != nil {
			return nil, fmt.Errorf("Config.Hosts: %w", err)
		}
	}
	d.hosts = slices.Clone(cfg.Hosts)
	d.hasEnv = cfg.Env != nil
	d.DefineFlags(d.settings)
	d.settings.IntVar(&d.maxJobIDs, "max-job-ids", cfg.MaxJobIDs, "")
	d.settings.IntVar(&d.maxStateKeys, "max-state-keys", cfg.MaxStateKeys, "")
	err := d.chooseMode(cfg)
	if err == nil {
		err = d.applyVariables()
	}
	if err == nil {
		err = d.complete()
	}
	return d, d.explain(err)
}

// variable returns the value of a flag's variable, or "".
func (d *deployment) variable(flag string) string {
	if i := slices.IndexFunc(d.variables, func(v host.Variable) bool { return v.Flag == flag }); i >= 0 {
		return d.variables[i].Value
	}
	return ""
}

// chooseMode sets the mode and the directory.
func (d *deployment) chooseMode(cfg Config) error {
	b := &d.Broker
	if cfg.Dir != "" && b.Dir != "" && cfg.Dir != b.Dir {
		return errors.New("Dir and Broker.Dir differ; set only Dir")
	}
	b.Dir = cmp.Or(cfg.Dir, b.Dir)
	hasAddress := cfg.Listen != "" || b.Addr != "" || len(b.Voters) > 0
	if cfg.Client != nil {
		d.mode = modeClient
		if hasStorage(b) || hasAddress {
			return errors.New("an App with a Client has no broker; remove Client, or Dir, Listen and Broker")
		}
		return nil
	}
	if dir := d.variable("dir"); host.IsOff(dir) {
		b.Dir, b.FS, b.DiskLimit = "", nil, 0
		d.clearBackup() // the directory's archive must not be restored into another cluster
		if d.variable("addr") != "" {
			b.InMemory, b.MemoryLimit = false, 0
		}
	} else if dir != "" {
		b.Dir, b.InMemory, b.MemoryLimit = dir, false, 0
	}
	if !hasStorage(b) && d.variable("memory-bytes") != "" {
		b.InMemory = true
	}
	switch {
	case !hasStorage(b) && d.variable("addr") == "":
		return d.noStorageError()
	case !hasStorage(b):
		d.mode = modeDial
	case b.Transport != nil:
		d.mode = modeCustomTransport
	case hasAddress || cmp.Or(d.variable("listen"), d.variable("advertise"), d.variable("voters")) != "":
		d.mode = modeTCP
	}
	return nil
}

// hasStorage reports whether b says where a broker stores its records.
func hasStorage(b *samsa.Config) bool {
	return b.Dir != "" || b.FS != nil || b.InMemory || b.MemoryLimit != 0
}

func (d *deployment) noStorageError() error {
	const format = "the App has nowhere to store records; set -dir, or %s to use a cluster, or -memory-bytes to lose them at each stop"
	if d.hasEnv {
		return fmt.Errorf(format, "Config.Client or SAMSA_ADDR")
	}
	return fmt.Errorf(format+". The App reads variables such as SAMSA_DIR only if Config.Env is set, as to os.Environ()", "Config.Client")
}

func (d *deployment) clearBackup() {
	d.store, d.Archive, d.BackupInterval, d.BackupKeep = nil, "", 0, 0
}

// whyIgnored returns the reason why a variable has no effect, or "" if it has one.
func (d *deployment) whyIgnored(v host.Variable) string {
	isTLS := slices.Contains([]string{"certs", "broker-name", "insecure"}, v.Flag)
	switch {
	case d.settings[v.Flag] == nil && !v.ForClients():
		return "an App has no such setting; see docs/build/service.md"
	case v.Flag == "max-job-ids", v.Flag == "max-state-keys":
	case v.Flag == "shutdown-timeout", v.Flag == "shutdown-delay":
	case d.mode == modeClient:
		return "Config.Client is set"
	case d.mode == modeDial:
		if !v.ForClients() && !isTLS && v.Flag != "dir" && !strings.HasPrefix(v.Flag, "backup") {
			return "the App is a client of SAMSA_ADDR, and has no broker"
		}
	case v.ForClients():
		return "the App has its own broker; to run it as a client, set SAMSA_DIR=off"
	case d.mode == modeStandalone && (isTLS || v.Flag == "clients"):
		return "the broker has no port; set SAMSA_LISTEN or SAMSA_VOTERS"
	}
	return ""
}

func (d *deployment) applyVariables() error {
	for _, v := range d.variables {
		if d.whyIgnored(v) != "" {
			continue
		}
		if err := validatePath(v); err != nil {
			return err
		}
		if v.ForClients() || v.Flag == "dir" {
			continue
		}
		if err := d.settings[v.Flag](v.Value); err != nil {
			return v.Invalid(err)
		}
	}
	if host.IsOff(d.Archive) {
		d.clearBackup()
	}
	return nil
}

// validatePath refuses a mistaken path. A new data directory would take over the archive of the real one.
func validatePath(v host.Variable) error {
	err := v.CheckPath()
	switch {
	case err != nil && v.IsNegative() && (v.Flag == "dir" || v.Flag == "backup"):
		return fmt.Errorf("%w, or set it to off", err)
	case v.Flag == "backup" && strings.HasPrefix(strings.ToLower(v.Value), "s3://"):
		return errors.New("SAMSA_BACKUP takes only a directory; for s3://, unset it, and set Config.Backup to a store of package github.com/samsalog/samsa/service/backup/s3")
	}
	return err
}

// complete derives the settings that depend on others, and validates the result.
func (d *deployment) complete() (err error) {
	switch d.mode {
	case modeStandalone, modeClient:
	case modeTCP:
		err = d.completePort()
	case modeDial:
		err = d.completeDial()
	case modeCustomTransport:
		err = d.completeCustomTransport()
	}
	if err = cmp.Or(err, d.ValidateBroker()); err == nil {
		d.store, err = d.BackupStore(d.store)
	}
	return err
}

func (d *deployment) completePort() error {
	if len(d.Voters) == 0 {
		for _, v := range d.Broker.Voters {
			if err := d.Voters.Set(fmt.Sprint(v.ID, "=", v.Addr)); err != nil {
				return fmt.Errorf("Broker.Voters: %w", err)
			}
		}
	} else if d.Voters[d.BrokerID()] != "" {
		d.Native.Advertise = d.variable("advertise") // SAMSA_VOTERS overrides Broker.Addr
	}
	if err := d.CompleteNative(); err != nil {
		return err
	}
	return cmp.Or(d.ValidateSecurity(), d.ValidateReachability())
}

func (d *deployment) completeCustomTransport() error {
	if cmp.Or(d.Native.Listen, d.Certs, d.BrokerName) != "" || d.Insecure {
		return errors.New("Broker.Transport is set, so -listen, -certs, -broker-name and -insecure would have no effect; remove them or it")
	}
	d.Native.Advertise = cmp.Or(d.Native.Advertise, d.ownVoterAddr())
	if d.Native.Advertise == "" {
		return fmt.Errorf("Broker.Transport is set, but broker %d has no address; list it in -voters, or set -advertise", d.ID)
	}
	return nil
}

// ownVoterAddr returns this broker's entry in the voters, or "". An entry in Broker.Voters is not parsed,
// because a custom transport defines the form of its addresses.
func (d *deployment) ownVoterAddr() string {
	if len(d.Voters) > 0 {
		return d.Voters[d.BrokerID()]
	}
	for _, v := range d.Broker.Voters {
		if v.ID == d.BrokerID() {
			return v.Addr
		}
	}
	return ""
}

func (d *deployment) completeDial() (err error) {
	d.Certs = cmp.Or(d.variable("tls"), d.Certs)
	if d.addrs, err = d.ParseClusterAddrs(d.variable("addr")); err != nil {
		return fmt.Errorf("SAMSA_ADDR: %w", err)
	}
	return nil
}

// explain rewrites an error of package host, which names flags, or of the broker, which names its own fields.
func (d *deployment) explain(err error) error {
	return d.settings.Rename(d.fieldNamer().RenameFields(err), d.nameOfSetting)
}

// fieldNamer names the App's settings for the engine's fields. The fields of a transport keep their names if
// the program has configured it.
func (d *deployment) fieldNamer() host.SettingNamer {
	return func(flag string) string {
		ownsTransport := d.mode == modeTCP || d.mode == modeDial
		if d.settings[flag] == nil || !ownsTransport && (flag == "certs" || flag == "broker-name") {
			return ""
		}
		return d.nameOfSetting(flag)
	}
}

// nameOfSetting returns the variable of a flag if the App has variables and would apply that one, and otherwise its
// field of Config.
func (d *deployment) nameOfSetting(flag string) string {
	isApplied := len(d.variables) > 0 && d.whyIgnored(host.Variable{Flag: flag}) == ""
	field := fieldOfFlag[flag]
	switch {
	case isApplied && flag == "certs" && d.mode == modeDial && d.variable("certs") == "":
		return host.VariableOfFlag("tls")
	case isApplied:
		return host.VariableOfFlag(flag)
	case field != "":
		return "Config." + field
	}
	return host.VariableOfFlag(flag) + " in Config.Env"
}
