// Package samsatest runs Samsa inside a test. It seeds and collects records, waits until a service
// has done its work, and injects failures, from a lost response to a broker crash.
//
// A [Cluster] is a set of real brokers in the current process. They run the same code as in
// production. Faults are injected only into their transport and file system, so they also react as
// they would in production. By default the network and the disks are in memory.
//
// # Finding bugs
//
// [Explore] runs a scenario again with a fault at each handler call, send and commit of the services that it
// starts with [Cluster.Deploy]. [Request], [RoundTripper] and [OpenDB] extend that to their databases and APIs.
// In a plain test, a [Deployment] crashes, scales and redeploys a service.
//
// To tell the goroutines of instances apart, Deploy gives them a profiler label, and adds tracebacklabels=1 to GODEBUG.
//
// # Testing a service
//
// [Setup] starts a broker with topics, and closes it when the test ends. [SetupConfig] takes options.
//
//	cluster := samsatest.Setup(t, "orders", "invoices")
//	cluster.Go(t, func(ctx context.Context) error { return runBilling(ctx, cluster.Client()) })
//	cluster.Seed(t, "orders", samsatest.Record{Value: "tea"})
//	cluster.WaitIdle(t)
//	require.Equal(t, []samsatest.Record{{Value: "1 tea"}}, cluster.Collect(t, "invoices", 1))
//
// [SeedValues] and [CollectValues] do the same for typed topics, and [SeedKeyed] and [CollectKeyed] for
// those of package service. [Cluster.Advance] skips virtual time. [Cluster.FailNextSend],
// [Cluster.FailNextCommit] and [Cluster.FailNextTransaction] exercise error handling,
// [Cluster.Redeliver] checks idempotence, and [Cluster.RunCleanup] applies retention and compaction.
//
// # Testing with several brokers
//
// [Start] creates a cluster without topics. Use [New] to create one outside a test.
//
//	cluster := samsatest.Start(t, 3)
//	client := cluster.Client()
//	// ... create a topic, send, consume ...
//	leader, err := cluster.Leader(ctx, "orders", 0)
//	err = cluster.Kill(leader) // as if its process had crashed
//	err = cluster.Restart(ctx, leader)
//	err = cluster.WaitISR(ctx, "orders", 3)
//
// # Broker failures
//
// [Cluster.Kill] simulates a process crash, and [Cluster.PowerFail] a power failure that also loses
// unsynced data. [Cluster.Restart] starts the broker again on the same disk. [Cluster.Pause] makes
// a broker unresponsive until [Cluster.Resume].
//
// # Network failures
//
// [Cluster.Cut] and [Cluster.Isolate] drop traffic, [Cluster.Delay] adds latency, and
// [Cluster.Bandwidth] limits throughput. [Cluster.Heal] undoes all four. In Cut, Delay and
// Bandwidth, broker ID 0 stands for all clients from [Cluster.Client] and [Cluster.Dial].
//
// # Disk failures
//
// [Cluster.Disk] returns a broker's [logtest.Disk], which a test can slow down, hang, fill up or
// corrupt:
//
//	cluster.Disk(leader).Delay(2 * time.Second) // every sync takes 2 s
//	release := cluster.Disk(leader).Hold(logtest.Sync|logtest.SyncDir, "")
//	defer release() // syncs hang until release is called
//
// A limit or a fault applies from the next send on.
//
// # Waiting
//
// Tests do not need to sleep. [Cluster.Leader], [Cluster.WaitISR], [Cluster.WaitAssigned] and
// [Cluster.WaitLagZero] block until their condition holds. If the context ends first, they return
// an error that describes the last state observed.
//
// An in-memory cluster also works in a [testing/synctest] bubble, where nothing waits for the real
// clock. Idle time is almost free: a test can sleep for a year in a fraction of a second, unless a
// fault is set or a broker is down. A backup to storetest.Memory adds seconds, and one to another
// store keeps polling it.
package samsatest
