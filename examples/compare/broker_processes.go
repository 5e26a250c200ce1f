package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"
)

// servers are the brokers of a contestant that speaks Kafka's protocol. Each broker is a process of its
// own on the loopback interface, so that its memory and processor time can be told from those of the client.
type servers struct {
	franz
	ports []int // one for clients of each broker, and then one for the other brokers
	all   []*process
}

// A process is one broker.
type process struct {
	cmd    *exec.Cmd
	output bytes.Buffer // read it only after the process has ended
	ended  chan struct{}
}

func newServers(copies int) (*servers, error) {
	ports, err := freePorts(2 * copies)
	if err != nil {
		return nil, err
	}
	s := &servers{ports: ports}
	for _, port := range ports[:copies] {
		s.addrs = append(s.addrs, fmt.Sprint("127.0.0.1:", port))
	}
	return s, nil
}

// launch starts the processes, and waits until all of them accept connections.
func (s *servers) launch(ctx context.Context, cmds []*exec.Cmd) error {
	for _, cmd := range cmds {
		p := &process{cmd: cmd, ended: make(chan struct{})}
		cmd.Stdout, cmd.Stderr = &p.output, &p.output
		if err := cmd.Start(); err != nil {
			return err
		}
		s.all = append(s.all, p)
		go func() {
			defer close(p.ended)
			_ = cmd.Wait()
		}()
	}
	for i, p := range s.all {
		for {
			conn, err := net.Dial("tcp", s.addrs[i])
			if err == nil {
				_ = conn.Close()
				break
			}
			select {
			case <-time.After(5 * time.Millisecond):
			case <-p.ended:
				return fmt.Errorf("broker %d ended at its start:\n%s", i+1, &p.output)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// pids returns the process ids of the brokers. The harness measures the memory and processor time of these processes.
func (s *servers) pids() []int {
	ids := make([]int, len(s.all))
	for i, p := range s.all {
		ids[i] = p.cmd.Process.Pid
	}
	return ids
}

// stop does not wait for an orderly end, because the data is deleted afterwards. A broker with a profile
// needs the time to write it.
func (s *servers) stop() error {
	var errs []error
	for _, p := range s.all {
		if *cpuProfile != "" {
			_ = p.cmd.Process.Signal(os.Interrupt)
			select {
			case <-p.ended:
			case <-time.After(10 * time.Second):
			}
		}
		if err := p.cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
		}
		<-p.ended
	}
	return errors.Join(errs...)
}

// again returns the command that starts this program for broker number id, from 1 on. See serve.
func (s *servers) again(dir string, id int) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{"-contestant", *only, "-serve", strconv.Itoa(id), "-dir", dir}
	if *cpuProfile != "" {
		args = append(args, "-cpuprofile", fmt.Sprint(*cpuProfile, ".broker", id))
	}
	for _, port := range s.ports {
		args = append(args, strconv.Itoa(port))
	}
	return exec.Command(self, args...), nil
}
