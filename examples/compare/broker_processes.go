package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"
)

// brokerProcesses runs each broker of a system as a separate process on the loopback interface, so
// that its memory and CPU time can be measured separately from the client's.
type brokerProcesses struct {
	setup
	addrs     []string // client addresses
	ports     []int    // the client ports of all brokers, followed by their inter-broker ports
	processes []*brokerProcess
}

// A brokerProcess is the child process of one broker.
type brokerProcess struct {
	cmd    *exec.Cmd
	output bytes.Buffer // safe to read only after the process has exited
	exited chan struct{}
}

func newBrokerProcesses(cfg setup) (*brokerProcesses, error) {
	ports, err := freePorts(2 * cfg.replicas)
	if err != nil {
		return nil, err
	}
	s := &brokerProcesses{setup: cfg, ports: ports}
	for _, port := range ports[:cfg.replicas] {
		s.addrs = append(s.addrs, fmt.Sprint("127.0.0.1:", port))
	}
	return s, nil
}

// launch starts the processes and waits until all of them accept connections.
func (s *brokerProcesses) launch(ctx context.Context, cmds []*exec.Cmd) error {
	for _, cmd := range cmds {
		p := &brokerProcess{cmd: cmd, exited: make(chan struct{})}
		cmd.Stdout, cmd.Stderr = &p.output, &p.output
		if err := cmd.Start(); err != nil {
			return err
		}
		s.processes = append(s.processes, p)
		go func() {
			defer close(p.exited)
			_ = cmd.Wait()
		}()
	}
	for i, p := range s.processes {
		for {
			conn, err := net.Dial("tcp", s.addrs[i])
			if err == nil {
				_ = conn.Close()
				break
			}
			select {
			case <-time.After(5 * time.Millisecond):
			case <-p.exited:
				return fmt.Errorf("broker %d ended at its start:\n%s", i+1, &p.output)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// pids returns the process IDs of the brokers, whose memory and CPU time the harness measures.
func (s *brokerProcesses) pids() []int {
	ids := make([]int, len(s.processes))
	for i, p := range s.processes {
		ids[i] = p.cmd.Process.Pid
	}
	return ids
}

// stop kills the brokers without a graceful shutdown, because their data is deleted afterwards.
// With -cpuprofile, it first interrupts each broker and gives it time to write its profile.
func (s *brokerProcesses) stop() error {
	var errs []error
	for _, p := range s.processes {
		if *cpuProfile != "" {
			_ = p.cmd.Process.Signal(os.Interrupt)
			select {
			case <-p.exited:
			case <-time.After(10 * time.Second):
			}
		}
		if err := p.cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
		}
		<-p.exited
	}
	return errors.Join(errs...)
}

// launchSelf starts this program as each of the brokers. See serveBroker.
func (s *brokerProcesses) launchSelf(ctx context.Context) error {
	return s.launchSelfAs(ctx, s.replicas)
}

// launchSelfAs starts this program as the brokers 1 to n.
func (s *brokerProcesses) launchSelfAs(ctx context.Context, n int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var cmds []*exec.Cmd
	for id := 1; id <= n; id++ {
		args := []string{"-scenario", *scenarioFilter, "-contestant", *systemName, "-serve", strconv.Itoa(id), "-dir", s.dir}
		if *cpuProfile != "" {
			args = append(args, "-cpuprofile", fmt.Sprint(*cpuProfile, ".broker", id))
		}
		for _, port := range s.ports {
			args = append(args, strconv.Itoa(port))
		}
		cmd := exec.Command(self, args...)
		if _, err := cmd.StdinPipe(); err != nil { // cmd keeps the pipe open; see exitWithParent
			return err
		}
		cmds = append(cmds, cmd)
	}
	return s.launch(ctx, cmds)
}

// exitWithParent ends a broker process once its standard input is closed, which happens however
// its parent dies.
func exitWithParent() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}
