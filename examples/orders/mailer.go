package main

import (
	"errors"
	"fmt"
	"sync"
)

var (
	errFull      = errors.New("the mailbox is full")
	errNoMailbox = errors.New("there is no such mailbox")
)

// A postOffice stands for any service that handlers call.
type postOffice struct {
	full    map[string]int  // how many more mails a mailbox refuses
	missing map[string]bool // mailboxes that do not exist

	mu   sync.Mutex // guards full and all below
	left int        // mails that have no result yet
	done func()
}

// expect has done called after so many results.
func (p *postOffice) expect(results int, done func()) { p.left, p.done = results, done }

func (p *postOffice) send(to, text string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.full[to] > 0 {
		p.full[to]--
		fmt.Printf("to %s: %v\n", to, errFull)
		return errFull
	}
	if p.left--; p.left == 0 {
		defer p.done()
	}
	if p.missing[to] {
		return errNoMailbox
	}
	fmt.Printf("to %s: %s\n", to, text)
	return nil
}
