// Package test has no code. Its folders hold the suites that span packages, and their helpers.
//
// These models and suites stand beside their packages. Most run with -run Model, and those marked with * plant the
// opposite of each rule with -run Mistakes -mistakes. SAMSA_TESTS=full runs them at their full length.
//
//   - log/journal: logs that share a journal survive a crash at each call, also during replay, and report any damage.
//   - partition/delta*: a dialled client's view equals the complete metadata after any changes, lost responses and
//     changes of broker, and names no hidden topic.
//   - group/txn: the coordinator keeps one verdict under any order of messages.
//   - group/share and internal/kafka/sharetest: each record is accepted or becomes a dead letter, and none returns after
//     its confirmation.
//   - replica/internal/keyindex*: lookups and the count of keys agree with a scan of the log, under transactions,
//     compaction, truncation, power failures, full disks and damaged files. With odd seeds, the models of a service's
//     life, of backups and of the bank damage those files too.
//   - internal/broker/resize: random resizes reach their goal despite crashes, and a year of lost and returning machines
//     ends with the first layout.
//   - internal/cluster/table/blackbox: a table equals its topic after writes, compaction, truncation and disconnections.
//   - samsatest*, with -run ChaosKeepsClustersApart: no record, admin change or address crosses over to an unrelated
//     cluster or a copy, while names lead to the wrong process.
//   - service/handle/internal/model*: the output of handlers is visible exactly once.
//   - service/internal/scheduler/blackbox*: each job is delivered once or canceled, and a unique ID is in use until its
//     job ends, under kills, pauses, unknown commit outcomes and a restore.
//   - service/internal/trim*: no record of a kept topic is deleted before its groups have handled it.
//   - service/internal/logread: a table and an index agree with the log after truncations, restores, recreated topics
//     and expired tombstones.
//   - service/backup/internal/model*: every complete point of a backup is restored, and compared with a model.
//   - service/backup/storetest: the suite of backup stores. S3 runs it on SeaweedFS, if weed is in the PATH.
//
// These are in nested modules:
//
//   - offsets/sqloffsets: offsets and the outbox on PostgreSQL, MariaDB and SQLite, with competing owners, killed relays,
//     restores and failovers of the database. Errors are tested with each driver in sqltest.Drivers, to which
//     -tags libsqlite3 adds mattn/go-sqlite3. Its internal/model* books each payment once.
//   - transport/kafka/remote: with -run Import, a restored backup of Kafka has the same records, offsets and commits. With
//     -run CopyModel, interrupted copies give each group the same records in both clusters. .ci/long kafka runs an
//     application on Kafka while its leaders are killed, and MirrorMaker in both directions.
//   - service/watermill and service/otel: Watermill's own test suite, and traces.
//   - examples/dispatch: four programs with ACLs keep exact totals while they are killed and redeployed. SAMSA_TRIPS
//     names a CSV file with real trips.
//   - examples/compare: other logs receive the same records, and every ride passes a chain of handlers once.
//
// .ci/long floods checks, on an idle machine, that samsa serve stays within 256 MiB with its limits reached on both
// ports, and restarts. .ci/run slow checks the live heap for 64 MiB.
package test
