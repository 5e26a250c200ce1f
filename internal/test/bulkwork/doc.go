// Package bulkwork holds the latency of live sends, handlers and reads beside each kind of bulk work, in
// virtual time. With -v it prints the figures.
//
// Three brokers have links of 100 Mbit/s with round trips of 1 ms, and fsyncs of 1 ms. The service runs
// in the process of broker 1, so its bulk work shares that broker's links. Computing takes no virtual
// time; BenchmarkSendBesideReplay in internal/test/bench covers the competition for cores.
package bulkwork
