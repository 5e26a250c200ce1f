package main

// A helpText is the part of a command's help that the command table and the flags do not provide.
type helpText struct {
	details  string
	examples []string // the help of a group of commands shows the first one
}

// helpTexts has an entry for each command, by name.
var helpTexts = map[string]helpText{
	"serve": {
		details: `Without flags, this is a local Kafka for development: in memory, at 127.0.0.1:9092, and the other commands reach it
without -addr. Port 0 takes a free port. Addresses that other machines can reach need -certs, and -users for the
Kafka port and the page.

For topics with three replicas, -local-brokers 3 runs a cluster in this process. Its ports count up from -listen and
-kafka, and limits apply to each broker. A directory keeps the number of brokers that it was created with.`,
		examples: []string{
			"samsa serve",
			"samsa serve -local-brokers 3",
			"samsa serve -dir data -backup /mnt/nfs/backups",
			"samsa serve -id 2 -dir data -voters 1=a:7070,2=b:7070,3=c:7070 -certs certs",
		},
	},
	"status": {
		details: `Each problem comes with its remedy. The exit code is 3 if the cluster is unhealthy: it has a problem that is degraded
or critical. If the output is piped, it has only the table of brokers, and the problems go to standard error.

A part that cannot be checked, for example without a permission, leaves the code at 0. After -watch, the code is that
of the last refresh. -json prints a samsa.ClusterInfo with Problems and Tolerance from health.Report, BrokerStates,
Resize while one is running, and ACLs once the cluster has had any.`,
		examples: []string{"samsa status -addr a:7070,b:7070 -tls certs", "samsa status -dir data -watch"},
	},
	"resize": {
		details: `List all brokers that are to form the cluster, after you have started the new ones. Brokers that are not listed are
drained. The command shows its plan, asks, and waits; -timeout does not end a copy that makes progress. After an
interrupt the resize continues; the command without brokers shows its progress again, and can change its -rate.

The command stops waiting, with exit code 4, after -timeout without progress if the cluster reports an obstacle, such
as a broker that is down, and otherwise after 5 minutes. A low -rate extends both limits. -json prints a
samsa.ResizePlan, and then the last samsa.ResizeProgress.`,
		examples: []string{"samsa resize 1,2,3 -plan", "samsa resize 1,2,3 -rate 50MB", "samsa resize", "samsa resize -cancel"},
	},
	"broker drain": {
		details: `This is samsa resize to all other brokers, and that command resumes or cancels it. The broker may be running or dead.
Afterwards it is safe to stop, and the cluster then unregisters it.`,
		examples: []string{"samsa broker drain 4 -rate 50MB"},
	},
	"balance": {
		details: `Leaders return by themselves after a restart, unless the brokers have self-healing disabled. This command moves
them now. It also moves the leaders chosen with samsa partition transfer, which undoes those choices.`,
		examples: []string{"samsa balance"},
	},
	"upgrade finalize": {
		details: `After an upgrade, the cluster keeps its metadata level for a while, so that you can return to the previous release.
This command raises the level now. It fails if a broker does not support the new level, and changes nothing if the
release has none.`,
		examples: []string{"samsa upgrade finalize"},
	},
	"broker remove": {
		details:  `The broker must be stopped and have no replicas; see samsa broker drain. If it is a voter, it loses its vote.`,
		examples: []string{"samsa broker remove 4"},
	},
	"voter list": {examples: []string{"samsa voter list"}},
	"voter add": {
		details:  `The broker must be running. To give it replicas as well, use samsa resize.`,
		examples: []string{"samsa voter add 4", "samsa voter add 2,3"},
	},
	"voter remove": {
		details: `The broker stays in the cluster and keeps its replicas. To replace a dead voter, remove it before you add the new
one. If all voters are alive, add the new one first.`,
		examples: []string{"samsa voter remove 3"},
	},
	"topic list": {
		details: `A terminal also shows the size of each topic, and leaves the supporting topics of handlers and schedulers to
samsa group show and samsa topic show. Piped output has only the names, of all topics.

The size is that of one replica of each partition, and ? means that no broker has reported a value. To leave
transaction markers and aborted records out of a count, the command reads about 2 MiB per partition and 16 MiB in all.
"up to" marks a count that may be too high, because there is more, the client may not read it, or the topic is
compacted.`,
		examples: []string{"samsa topic list"},
	},
	"topic show": {
		details: `The first line is the command that would create the topic. A terminal also shows every setting and the supporting
topics. With -json, a partition has Stable only while a transaction is open. The exit code is 3 if there is a problem.`,
		examples: []string{"samsa topic show orders"},
	},
	"topic create": {
		details: `The flags are the fields of samsa.TopicConfig, and 0 selects the default. If the topic exists with other settings, the
command fails, unless you give -if-not-exists.`,
		examples: []string{
			"samsa topic create orders -partitions 6 -retention 48h",
			"samsa topic create users -compact -key-hash murmur2 -if-not-exists",
		},
	},
	"topic alter": {
		details: `A value of 0 changes nothing. -partitions and -max-batch-bytes can only be raised. -compact, -compact-and-delete and
-log-append-time can only be turned on. -replicas, -segment-bytes, -durability and -key-hash accept only the current
value. Kafka's tools can also change the segment size, lower the batch size, and turn settings off.`,
		examples: []string{"samsa topic alter orders -retention 30d -retention-bytes 10GB"},
	},
	"topic delete": {
		details:  `A TOPIC may be a pattern, in which * matches between dots and ** across them. It skips supporting topics.`,
		examples: []string{"samsa topic delete orders", "samsa topic delete 'test.**'"},
	},
	"topic delete-records": {
		details:  `TOPIC may also be one partition, such as orders/3. Disk space is freed in whole segments.`,
		examples: []string{"samsa topic delete-records orders -before 30d", "samsa topic delete-records orders/3 -before 743"},
	},
	"partition show": {examples: []string{"samsa partition show orders/3"}},
	"partition reassign": {
		details: `The first broker is the preferred leader. The partition stays available. The command waits for the copy, and
-timeout limits only the time without progress. After an interrupt the reassignment continues; the command without
brokers shows its progress again.`,
		examples: []string{"samsa partition reassign orders/3 2,3,4", "samsa partition reassign orders/3", "samsa partition reassign orders/3 -cancel"},
	},
	"partition transfer": {
		details: `The broker must be in sync. The default is the first replica. The choice outlasts restarts, until another
transfer, a reassignment or samsa balance replaces it.`,
		examples: []string{"samsa partition transfer orders/3 2"},
	},
	"partition elect-unclean": {
		details: `Acknowledged records may be lost for good. Use it only if the complete replicas will never return. The default is
the most complete replica that is running. The command first shows what may be lost.`,
		examples: []string{"samsa partition elect-unclean orders/3"},
	},
	"group list": {
		details:  `A terminal also shows the members and the lag of each group. Piped output has only the names.`,
		examples: []string{"samsa group list"},
	},
	"group show": {
		details: `The lag excludes records that handlers have finished, even if an older one is still open. A terminal also leaves out
transaction markers and aborted records (see samsa help topic list), and shows hosts and supporting topics. Piped
output and -max-lag use the upper bound.`,
		examples: []string{"samsa group show mail", "samsa group show mail -max-age 5m"},
	},
	"group pause": {
		details: `The pause outlasts restarts and deploys. Records keep their order and attempts, but their topic's retention still
applies; samsa status shows the time that is left. GROUP may also be the name of a cron job or a process.

The command waits for the running calls. If one outlasts -timeout, the exit code is 4, and the group stays paused.
It refuses a group with a plain consumer, or a handler of release 0.4.0 or earlier.`,
		examples: []string{"samsa group pause mail"},
	},
	"group resume": {
		details:  `A group that is not paused stays as it is.`,
		examples: []string{"samsa group resume mail"},
	},
	"group reset": {
		details: `A TOPIC may also be one partition, such as orders/3. The default is all topics with committed offsets, and the new
ones that count as lag. Stop the group's members first.

If you name topics and the group does not exist, it is created. An offset outside the partition is rejected.`,
		examples: []string{"samsa group reset mail -to 1h", "samsa group reset mail orders/3 -to 743"},
	},
	"group evict": {
		details: `MEMBER is a member ID or instance ID from samsa group show. A member that is away has stopped, and its partitions are
reserved for its restart. Evict it if it will not return.`,
		examples: []string{"samsa group evict mail mail-0"},
	},
	"group delete": {
		details: `Unless a group has exactly that name, a GROUP may be a pattern, in which * matches between dots and ** across them.

Patterns skip the groups of schedulers. Wait topics outlive their group, and the command names those that it leaves.`,
		examples: []string{"samsa group delete mail", "samsa group delete 'test.**'"},
	},
	"group delete-offsets": {
		details: `A TOPIC may also be one partition, such as orders/3. The group may keep running if no member
subscribes to one of the topics, and its handlers have no waiting records of them.`,
		examples: []string{"samsa group delete-offsets mail orders"},
	},
	"transaction list": {
		details: `An open transaction holds back the readers of its partitions until it commits, aborts or times out. One that stays
committing or aborting waits for a partition that is unavailable.`,
		examples: []string{"samsa transaction list", "samsa transaction list -all"},
	},
	"transaction abort": {
		details:  `TRANSACTION is an ID from samsa transaction list. None of its records or offsets take effect. Its owner may try again.`,
		examples: []string{"samsa transaction abort billing-0"},
	},
	"acl list": {
		details: `PRINCIPAL is a login, the first name in a certificate, ANONYMOUS, or '*' for everybody. The list for one principal
includes the entries for everybody. -json always has all ACLs.`,
		examples: []string{"samsa acl list", "samsa acl list mailer -all"},
	},
	"acl grant": {
		details: `ACTIVITY and NAME are one of:
  send TOPIC                 create the topic and write to it
  schedule TOPIC             also send, read, cancel and deliver its jobs, which have an ID or a due time
  consume TOPIC [-group G]   read the topic, alone or in a group
  handle TOPIC -group G      run handlers, with their retries, dead letters and transactions
  state STATE                update a state per key in a handler
  cron JOB                   run a recurring job
  process PROCESS            run a process with its timers
  outbox OUTBOX              run the relay of a SQL outbox
  trim TOPIC                 delete the records that all groups have handled
NAME may be a list with commas. For send, consume and handle, 'shop.**' covers all topics with that prefix.`,
		examples: []string{"samsa acl grant mailer handle orders -group mail", "samsa acl grant shop send orders,refunds"},
	},
	"acl revoke": {
		details:  `The arguments are those of samsa acl grant. The ACLs that the principal's other grants need stay.`,
		examples: []string{"samsa acl revoke mailer handle orders -group mail"},
	},
	"acl allow": {
		details: `OPERATION is read, write, create, delete, alter, describe, describe-configs, alter-configs or all, as in Kafka. RESOURCE
is topic, group, transactional-id or cluster. NAME is a name, a prefix such as 'shop.**', or '*' for all; the cluster
has none. OPERATION and NAME may be lists with commas. For a service, prefer samsa acl grant.`,
		examples: []string{"samsa acl allow ann read,write topic 'shop.**'", "samsa acl allow monitor describe cluster -host 10.0.0.0/8"},
	},
	"acl deny": {
		details: `The arguments are those of samsa acl allow. A denial overrides all ACLs and grants, except for a super user.
It is refused while ACLs are not enforced. A principal that is denied reading any topic may read dead letters,
retries and inboxes only by an ACL that names them, as the grant handle does.`,
		examples: []string{"samsa acl deny ann read topic shop.cards"},
	},
	"acl remove": {
		details:  `The arguments are those with which the ACL was added. "all" and '*' remove only the ACL that has these values.`,
		examples: []string{"samsa acl remove ann write topic 'shop.**'", "samsa acl remove ann read topic shop.cards -deny"},
	},
	"acl add-super-user": {
		details:  `ACLs do not apply to a command with -dir, so this is also the way back after a lock-out.`,
		examples: []string{"samsa acl add-super-user operator", "samsa acl add-super-user operator -dir data"},
	},
	"acl remove-super-user": {examples: []string{"samsa acl remove-super-user ann"}},
	"acl enforce": {
		details: `ACLs have no effect until they are enforced. A client may then do only what they allow, on both ports and on the page
of samsa serve. First make yourself a super user. A broker with -require-acls keeps enforcement on.`,
		examples: []string{"samsa acl enforce on", "samsa acl enforce off -dir data"},
	},
	"job list": {
		details: `A job is a record that the group has read but not finished, a dead letter, or a record that is scheduled for one of
its topics. The table shortens long texts, and -json does not. The exit code is 3 if jobs may be missing.`,
		examples: []string{"samsa job list mail -state retrying", "samsa job list mail -id order-17 -json"},
	},
	"job run": {
		details: `JOB is a name from samsa job list, health or the page. A job still waits for the earlier ones of its key. One that has
not entered its topic becomes due for all groups. The exit code is 3 if a job was already running or is gone.

-json prints Ref and InTime for each job, and Unknown if there is no such unfinished job.`,
		examples: []string{"samsa job run mail orders/3@743", "samsa job run mail -id order-17"},
	},
	"job cancel": {
		details: `JOB is a name from samsa job list, health or the page. A job that has not entered its topic is canceled for all groups.
A running one is not retried, and a dead letter is deleted. Its ID is then free for a new job, unless other groups
may have handled it. The exit code is 3 if a job was already running or is gone.

-json prints Ref and InTime for each job, and Unknown if there is no such unfinished job.`,
		examples: []string{"samsa job cancel mail -id order-17", "samsa job cancel mail orders/3@743"},
	},
	"cron list": {
		details: `The next run is in the time zone of the schedule. A job without instances misses it.

-json prints Name, Schedule, Next and Instances.`,
		examples: []string{"samsa cron list"},
	},
	"cron run": {
		details: `GROUP is the name of the job, of which an instance must be running. The run starts once no other one is in progress, and
its slot is the current time. The command does not wait for it: samsa job list shows it until it has succeeded.

-json prints Name and Slot.`,
		examples: []string{"samsa cron run report"},
	},
	"dead list":      {examples: []string{"samsa dead list mail -since 24h"}},
	"dead show":      {examples: []string{"samsa dead show mail orders/3@743"}},
	"dead send-back": {examples: []string{"samsa dead send-back mail orders/3@743"}},
	"dead drop":      {examples: []string{"samsa dead drop mail -all"}},
	"produce": {
		details: `TOPIC may also be one partition, such as orders/3. Otherwise the key selects the partition.

The input is UTF-8. Lines end in LF or CRLF, or in CR if the input has no LF. An empty line is a record too, except
with a separator or -json.

With separators, a line has its headers, key and value, in that order, and only the value may contain a separator. A
line without one stops the command. Headers are name=value or name: value, and follow those of -header. The input is
not CSV: spaces and quotes are stored.

With -json, each line is an object with Key, Value, Time and Headers, in upper or lower case, as from samsa consume
-json. Without Value, the whole line is the value. Of the output of samsa dump, markers and aborted records are
skipped, and undecided records are sent with a warning.`,
		examples: []string{
			"echo tea | samsa produce orders -key ann -header trace=abc",
			"echo ann:tea | samsa produce orders -key-separator :",
			`echo '{"Key":"ann","Value":"tea"}' | samsa produce orders -json`,
		},
	},
	"consume": {
		details: `TOPIC may also be one partition, such as orders/3. While a transaction is open, the end of a partition is its first
record, unless you give -uncommitted.`,
		examples: []string{"samsa consume orders -last 10", "samsa consume orders -from 1h -until now -key ann", "samsa consume orders/3 -from 743"},
	},
	"backup run":     backupHelp("run"),
	"backup once":    backupHelp("once"),
	"backup list":    backupHelp("list"),
	"backup verify":  backupHelp("verify"),
	"backup restore": backupHelp("restore"),
	"backup forget":  backupHelp("forget"),
	"skip": {
		details: `An old copy lacks the newest records, and would give their offsets to new ones. A consumer that keeps its offsets
elsewhere, as with sqloffsets, would then miss those. Run this before the application starts. No record is deleted. If
you have an archive, restore it instead: after a skip, the broker starts without the archive's newer records.`,
		examples: []string{"samsa skip -dir data", "samsa skip -addr a:7070"},
	},
	"dump": {
		details: `After a crash, the dump of a directory includes the records that are still in the broker's journal, and the exit code
is 3 if that is damaged. The dump of a file, which may also be a *.damaged one, includes the records below the log
start, and stops with exit code 1 at the first corrupt batch.

A transactional record is labeled committed, aborted or, if the input has no marker for it, undecided. -raw leaves out
markers and aborted records.`,
		examples: []string{"samsa dump data/orders-0"},
	},
	"verify": {
		details: `The exit code is 3 if a partition, the journal, or a file that a start needs is damaged or missing. Nothing is
changed. The old metadata in __cluster.before-recovery-* is checked only if you name that directory.`,
		examples: []string{"samsa verify data"},
	},
	"repair": {
		details: `Use it only if no other replica has the records, because other replicas may then lose them too. The effect depends on
the damage:
  - Corrupt records and all later ones move to *.damaged files. Their offsets are reused.
  - If the journal is damaged or missing, its remaining records are restored, up to the first gap. Repeat the command
    for each partition that samsa verify lists.
  - A damaged or missing file "partition" is rewritten, and all records stay. Unless the broker has another partition
    of the topic, segments get the default size.
  - If all segments are missing, the log restarts empty at its previous end offset. This needs -force.
  - If the directory is missing, the log restarts at offset 0. Reset the groups that read it.
  - The metadata log in __cluster cannot be repaired. See docs/run/recovery.md.`,
		examples: []string{"samsa repair data/orders-0"},
	},
	"recover": {
		details: `Use it only if a majority of the voters is lost for good. Stop the surviving brokers, and name their directories. The
command shows what may be lost, asks, and prints the next steps. If the survivors are on several machines, compare
-plan on each, and recover only the one whose metadata has the highest term and then offset.

-json prints the samsa.RecoveryPlan before the recovery, and again after it.`,
		examples: []string{"samsa recover data -plan", "samsa recover data1 data2", "samsa recover data -rejoining 4,5"},
	},
	"certs": certsHelp,
	"completion": {
		details: `Names of topics, groups and the like come from the cluster in SAMSA_ADDR or -addr. Add one of these lines:
  source <(samsa completion bash)   # to ~/.bashrc
  source <(samsa completion zsh)    # to ~/.zshrc, after compinit
  samsa completion fish | source    # to ~/.config/fish/config.fish`,
		examples: []string{"samsa completion bash"},
	},
	"version": {examples: []string{"samsa version"}},
}
