package service

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/ops/page"
)

// Config configures an [App]. Either Dir or Client is required.
type Config struct {
	// Dir is the directory of the embedded broker. To keep the records in memory instead, set
	// Broker.InMemory.
	Dir string

	// Backup is the archive from which an empty cluster is restored, and to which the App backs up
	// continuously. It belongs on another disk, and all instances need the same one.
	//
	// A backup that fails after the start does not stop the App. It is logged, and becomes a health problem.
	//
	// Nil means no backup.
	Backup backup.Store

	// BackupInterval and BackupKeep are Interval and Keep of [backup.Config].
	BackupInterval, BackupKeep time.Duration

	// Client makes the App run on an existing cluster of Samsa or Kafka, without a broker of its own. The
	// App does not close it.
	Client *samsa.Client

	// Broker holds further settings of the embedded broker. If it has Addr or Voters but no Transport, the
	// App opens a TCP port. With any transport, Addr defaults to this broker's entry in Voters.
	//
	// A zero DiskHeadroom means a twentieth of the disk, up to 1 GiB, and -1 means none. RequireACLs
	// restricts the programs that connect to the broker's port, but not the App itself.
	Broker samsa.Config

	// Listen is the address of the broker's port, such as ":7070".
	//
	// The default is Broker.Addr. Without any address, no port is opened.
	Listen string

	// Certs is a directory with tls.crt, tls.key and ca.crt, as samsa certs creates it. It turns on mutual
	// TLS, without which Open refuses to exchange data with other machines.
	Certs string

	// BrokerName is the name in every broker's certificate. It is needed only for certificates from another
	// source that do not name the brokers' hosts.
	BrokerName string

	// Insecure allows other machines without Certs. Anyone who reaches the port can read and delete all data.
	Insecure bool

	// Env holds variables in the form of [os.Environ]. Those of samsa serve, such as SAMSA_DIR and
	// SAMSA_VOTERS, override the other fields. A variable that has no effect on the App gets a warning.
	//
	// SAMSA_ADDR makes the App a client only if it has no directory, because a shell may have that variable
	// for the samsa command. SAMSA_DIR=off clears Dir and Backup, and SAMSA_BACKUP=off clears Backup.
	//
	// Open refuses a path that has literal quotes or a leading ~, or is "false", "no" or "none", unless that
	// directory exists.
	//
	// Nil means that the App reads no variables.
	//
	// An App has no Kafka port, page port, users or log level of its own. With Client, only SAMSA_SHUTDOWN_TIMEOUT,
	// SAMSA_SHUTDOWN_DELAY and the limits on jobs and state apply. SAMSA_BACKUP takes only a directory, so an archive in S3
	// needs Backup. Values are neither unquoted nor expanded, so a new path with a "# comment" or a $VARIABLE is refused
	// too.
	Env []string

	// ShutdownDelay is the time for which the App keeps running after it is asked to stop, while its
	// readiness probe fails. Load balancers meanwhile stop routing requests to it. An App that fails, or has
	// not finished starting, stops without the delay.
	//
	// Zero means no delay.
	//
	// During the delay, each HTTP response closes its connection.
	ShutdownDelay time.Duration

	// ShutdownTimeout limits the whole stop, which begins after ShutdownDelay; see [App.Run].
	//
	// Zero means 25 s. -1 means no limit.
	ShutdownTimeout time.Duration

	// MaxJobIDs limits the pending and remembered job IDs of all topics whose jobs the App may deliver. Beyond
	// it, [Topic.Send] refuses new jobs with [ErrTooManyJobs], also in other Apps, because this one could
	// inherit them. Existing jobs always load.
	//
	// Zero means one per 512 bytes of the memory available to the process. A negative value means no limit.
	//
	// An ID counts as one, whatever its size and that of its job. Instances learn each other's usage with a delay, so
	// together they can exceed this limit, or MaxStateKeys, by what they add in a few seconds. At the limit, repeats are
	// still dropped, and Cancel, Reschedule and Replace of a known ID keep working. A canceled job's ID counts until the end
	// of the IDWindow with which it was sent. A partition whose handler fails because of either limit retries about five
	// records per second.
	MaxJobIDs int

	// MaxStateKeys is the default of [handle.Config.MaxStateKeys], which limits the keys of all the App's
	// states together.
	//
	// Zero sets a limit only where keys take memory: on Apache Kafka, until the upgrade of a cluster is finalized,
	// and for a state whose [State.Table] is open. It is then one key per 256 bytes of the memory available to the
	// process. A negative value means no limit.
	//
	// A key counts as one, whatever its size and that of its value, and an entry of a table as four or more. At the limit, a
	// table may fail to open, and a partition pauses beyond about 2,600,000 waiting records per GiB, which take another
	// quarter of the memory.
	MaxStateKeys int

	// HandlerOptions apply to all handlers, processes and cron jobs, before their own options.
	HandlerOptions []HandlerOption

	// ShowRecords lets everyone who can reach [App.Handler] see keys, values, headers and the errors of
	// handlers on the page.
	ShowRecords bool

	// Allow authorizes the changes that a visitor requests on the page, as in [page.Config].
	//
	// Nil makes the page read-only.
	Allow func(*http.Request, page.Action) error

	// Hosts makes [App.Handler] and [App.Probes] refuse a request unless its Host header has localhost, an IP address or one
	// of these names, with any port. Without a login, that keeps other web sites from reading the page
	// through a visitor's browser (DNS rebinding). To allow no further name, list only "localhost".
	//
	// If it is empty, the header is not checked.
	Hosts []string

	// Logger receives the messages of all parts. The broker's INFO messages, and all but one "ISR shrunk"
	// per minute, arrive as DEBUG, unless it has its own Broker.Logger.
	//
	// Nil means [slog.Default], or the test's log in an App that samsatest has deployed.
	Logger *slog.Logger
}

// fieldOfFlag names the fields that correspond to the flags in the errors of package host.
var fieldOfFlag = map[string]string{
	"dir": "Dir", "backup": "Backup", "backup-interval": "BackupInterval", "backup-keep": "BackupKeep",
	"listen": "Listen", "certs": "Certs", "broker-name": "BrokerName", "insecure": "Insecure", "shutdown-timeout": "ShutdownTimeout",
	"id": "Broker.ID", "advertise": "Broker.Addr", "voters": "Broker.Voters", "voter-only": "Broker.VoterOnly",
	"disk-bytes": "Broker.DiskLimit", "memory-bytes": "Broker.MemoryLimit", "shutdown-delay": "ShutdownDelay",
	"founding-delay": "Broker.FoundingDelay",
}
