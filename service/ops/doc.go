// Package ops provides HTTP handlers for liveness and readiness probes and for Prometheus metrics,
// which cover consumer lag, throughput, latency and errors.
//
//	mux.Handle("GET /live", ops.Live(broker))   // restart the process if this fails
//	mux.Handle("GET /ready", ops.Ready(broker)) // route traffic to it while this succeeds
//	mux.Handle("GET /metrics", ops.Metrics(ops.MetricsConfig{Broker: broker, Groups: []string{"mail"}, Handlers: &stats}))
//
// Never use [Ready] as a liveness probe. While the cluster has no controller, no broker is ready,
// so all processes would be restarted at once and the cluster would take longer to recover.
//
// The responses reveal broker IDs and addresses. Serve them on a port that only your own systems
// can reach.
package ops
