// Package page serves a web UI for a Samsa cluster. It shows the problems that package health finds,
// and the brokers, topics, records, consumer groups, jobs and dead letters, and draws
// the flow of records between topics and groups.
//
//	mux.Handle("/samsa", page.New(page.Config{Client: client}))
//
// All views share the path at which the handler is mounted, and the query string selects the view,
// as in ?topic=orders. The UI therefore works under any path prefix and behind any proxy.
//
// # Access control
//
// The handler does no authentication, so put it behind your own login. It shows the contents of records
// only with [Config.ShowRecords], and is read-only unless [Config.Allow] is set. Sending records also needs
// [Config.EnableSend], running or canceling jobs [Config.EnableJobActions], and pausing a group
// [Config.EnablePause].
//
// # Actions
//
// A submitted form acts at most once, and leads to an address that shows its outcome and is safe to
// reload. Each instance of the handler remembers its last 10,000 forms, and accepts those that others
// have rendered. So behind a load balancer, only a script keeps a double click from reaching two of them.
// A restart forgets the forms, so one that is posted again afterwards acts again.
//
// The cause of a failure and the form's input stay in the memory of one instance, up to 16 MiB in all.
// Another one says only that the action has failed, or may have taken effect.
//
// A reset first shows the new offsets, and how many records they skip or repeat. It then commits those
// offsets, unless the group has committed others meanwhile.
//
// Dead letters can be found by a name such as orders/3@17, by its topic or partition, or by an exact key.
// As in the command, a partition is orders/3, orders:3 or orders-3.
// The choice of all matches does not cover those that have arrived since they were counted.
//
// # Load
//
// All visitors share one health check of the cluster. It is repeated about every 2 s while a view is
// open, and every 10 s for an hour afterwards to keep the charts complete. A large cluster is checked
// less often.
//
// The charts begin with the first request, and are kept in memory. A live tail sends one request per
// partition each second, adds up to 100 records per second, and keeps the last 500. Visitors share
// the lists of jobs, which can therefore be up to a minute old.
//
// # Reading the numbers
//
// Record counts, rates and lags leave out transaction markers and aborted records. To do so, a check
// reads up to about 2 MiB per partition that has had transactions and 16 MiB in all, for at most a
// second. "≤" marks a number that may be too high: the topic is compacted or on Apache Kafka, or its
// records are too many to count or may not be read. A lag is rising or falling if the second half of
// the last minute lies entirely above or below the first.
//
// The topics of handlers, processes and recurring jobs count towards their group's row, and a scheduler's topics
// and group towards their topic's. They get their own rows if that group or topic no longer exists.
//
// A problem follows its cause, and links only to the application's topics. A label beside a group's name,
// such as "under-replicated", describes the replicas of the group's supporting topics, not its lag.
//
// # The flow
//
// A group points at its state, and at each topic to which its handlers have sent records or jobs. Members
// report up to 64 such topics in their heartbeats, and nothing stores them. So after a restart, an arrow
// returns with the first record, and a stopped group keeps its arrows only while someone has the page open.
//
// Plain consumers, handlers of earlier releases, and all groups on Apache Kafka show only their inputs.
// Sends outside handlers or through an outbox, and readers without a group, do not appear.
//
// A process is one box, with the total lag and dead letters of its three groups. Samsa's supporting topics
// and groups are left out, and so is whatever the visitor's ACLs hide.
//
// The diagram has up to 150 boxes and 300 arrows, and begins with the groups that are failing, stalled or
// have dead letters. Point at a box to highlight its arrows, or click it to open its page. The search
// field, and the Flow tab of a topic or a group of handlers, show only its neighbors.
//
// # Searching records
//
// A search matches an exact key, a substring of the value, or both. It reads for at most 2 s and
// then offers a link to continue. Keys, values and names are always rendered as text. Control
// characters and bidirectional formatting characters are shown as escapes, such as \u202e.
//
// A search starts at an offset, a time in the server's zone such as "2026-01-31 08:00", an age such
// as "7d", or "start". Without any of these, it shows the newest records first. Unless the visitor
// selects a partition, it reads up to 200 of them or, given a key, the one that the default
// partitioner chooses. Like a consumer, it skips aborted records and stops at an open transaction.
// Values are shown as they were sent, and JSON is indented on request. They are cut at 4 KiB, and can
// be downloaded whole.
//
// # Brokers and members
//
// The page warns of brokers that are listed as voters but have no vote. That affects no probe, metric or exit code. After
// a crash, it shows a group as "member down" until the dead broker's members time out, as the command does; see
// [samsa.MemberInfo].
//
// The page indexes the oldest 1,000,000 dead letters, at 75 bytes each, and counts no others. With less than 1 GiB of
// available memory, it indexes fewer.
package page
