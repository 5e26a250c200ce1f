package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"
)

// A rabbitServer is one RabbitMQ node, with a quorum queue for each partition.
type rabbitServer struct {
	*brokerProcesses
	portMapper *brokerProcesses // Erlang's epmd, which would otherwise outlive the node
}

func newRabbitMQ(_ context.Context, s setup) (cluster, error) {
	brokers, err := newBrokerProcesses(s)
	return &rabbitServer{brokerProcesses: brokers}, err
}

func (r *rabbitServer) start(ctx context.Context) (err error) {
	if r.portMapper, err = newBrokerProcesses(r.setup); err != nil {
		return err
	}
	mapperPort := strconv.Itoa(r.portMapper.ports[0])
	if err := r.portMapper.launch(ctx, []*exec.Cmd{exec.Command("epmd", "-address", "127.0.0.1", "-port", mapperPort)}); err != nil {
		return err
	}
	node := exec.Command("rabbitmq-server")
	node.Env = append(os.Environ(),
		"HOME="+r.dir, "RABBITMQ_MNESIA_BASE="+r.dir, "RABBITMQ_LOG_BASE="+r.dir, "RABBITMQ_PID_FILE="+filepath.Join(r.dir, "pid"),
		"RABBITMQ_NODENAME=compare@localhost", "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+mapperPort,
		fmt.Sprint("RABBITMQ_NODE_PORT=", r.ports[0]), fmt.Sprint("RABBITMQ_DIST_PORT=", r.ports[1]),
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		"RUNNING_UNDER_SYSTEMD=true", // makes the script exec the runtime, so that our child process is the node
	)
	return r.launch(ctx, []*exec.Cmd{node})
}

// openChannel opens a channel on a connection of its own.
func (r *rabbitServer) openChannel() (ch *amqp.Channel, closeConn func() error, err error) {
	conn, err := amqp.Dial("amqp://" + r.addrs[0])
	if err != nil {
		return nil, nil, err
	}
	if ch, err = conn.Channel(); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return ch, conn.Close, nil
}

func (r *rabbitServer) createTopic(_ context.Context, j *workloadRun) error {
	ch, closeConn, err := r.openChannel()
	if err != nil {
		return err
	}
	for _, queue := range streamNames(j) {
		if _, err = ch.QueueDeclare(queue, true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}); err != nil {
			break
		}
	}
	return errors.Join(err, closeConn())
}

func (r *rabbitServer) openSender(j *workloadRun) (sendFunc, func() error, error) {
	ch, closeConn, err := r.openChannel()
	if err != nil {
		return nil, nil, err
	}
	if err := ch.Confirm(false); err != nil {
		return nil, nil, errors.Join(err, closeConn())
	}
	queues := streamNames(j)
	return func(ctx context.Context, key, value []byte) error {
		confirmation, err := ch.PublishWithDeferredConfirm("", queues[partitionForKey(key, j.Partitions)], false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: value})
		if err != nil {
			return err
		}
		if stored, err := confirmation.WaitContext(ctx); stored || err != nil {
			return err
		}
		return errors.New("RabbitMQ has rejected a record")
	}, closeConn, nil
}

func (r *rabbitServer) consume(ctx context.Context, j *workloadRun) error {
	return consumeDeliveries(ctx, j, r.deliver)
}

func (r *rabbitServer) runHandlers(ctx context.Context, j *workloadRun, handler func(value []byte)) error {
	return r.deliver(ctx, j, func(_ int, value []byte) { handler(value) })
}

// deliver runs a consumer for each queue, which acknowledges every record without waiting.
func (r *rabbitServer) deliver(ctx context.Context, j *workloadRun, handler func(partition int, value []byte)) error {
	const prefetch = 500
	ch, closeConn, err := r.openChannel()
	if err != nil {
		return err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return errors.Join(err, closeConn())
	}
	consumers, running := errgroup.WithContext(ctx)
	for partition, queue := range streamNames(j) {
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		consumers.Go(func() error {
			for err == nil {
				select {
				case <-running.Done():
					return nil
				case d, open := <-deliveries:
					if !open {
						return errors.New("RabbitMQ has closed a consumer")
					}
					handler(partition, d.Body)
					err = d.Ack(false)
				}
			}
			return err
		})
	}
	return errors.Join(consumers.Wait(), closeConn())
}

func (r *rabbitServer) stop() error {
	err := r.brokerProcesses.stop()
	if r.portMapper != nil {
		err = errors.Join(err, r.portMapper.stop())
	}
	return err
}
