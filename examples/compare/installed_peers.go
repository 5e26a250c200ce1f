package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
)

// peerPrograms lists what must be on the PATH for the systems that this program neither contains
// nor downloads.
var peerPrograms = map[string][]string{
	"Redis": {"redis-server"}, "Asynq": {"redis-server"}, "default Asynq": {"redis-server"},
	"RabbitMQ": {"rabbitmq-server", "epmd"}, "River": {"postgres", "initdb"},
}

// whyLeftOut returns nil if the system can run.
func whyLeftOut(c systemSpec) error {
	for _, program := range peerPrograms[c.name] {
		if *short && *systemFilter == "" {
			return errors.New("-short leaves it out, unless -only names it")
		}
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is not on the PATH", program)
		}
	}
	return nil
}

// streamNames returns the name of each partition's stream or queue.
func streamNames(j *workloadRun) []string {
	names := make([]string, j.Partitions)
	for p := range names {
		names[p] = streamName(j.topic, p)
	}
	return names
}

// A deliverFunc passes each record of the run's topic to handler and acknowledges it, until ctx is
// done. Calls for one partition are sequential.
type deliverFunc func(ctx context.Context, j *workloadRun, handler func(partition int, value []byte)) error

// consumeDeliveries implements cluster.consume.
func consumeDeliveries(ctx context.Context, j *workloadRun, deliver deliverFunc) error {
	ctx, stop := context.WithCancelCause(ctx)
	stop(deliver(ctx, j, func(partition int, value []byte) {
		if done, err := j.verifyNextRecord(partition, value); err != nil {
			stop(err)
		} else if done {
			stop(errComplete)
		}
	}))
	if err := context.Cause(ctx); !errors.Is(err, errComplete) {
		return err
	}
	return nil
}
