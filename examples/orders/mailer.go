package main

import (
	"errors"
	"fmt"
	"sync"
)

var (
	errMailboxFull = errors.New("the mailbox is full")
	errNoMailbox   = errors.New("there is no such mailbox")
)

// A fakeMailer simulates an external service that a handler calls.
type fakeMailer struct {
	rejectionsLeft   map[string]int  // number of further attempts that each mailbox rejects
	missingMailboxes map[string]bool // mailboxes that do not exist

	mu           sync.Mutex // guards rejectionsLeft and the fields below
	pendingMails int        // mails still to be delivered or to fail permanently
	onAllDone    func()
}

// notifyAfter arranges for done to be called once count mails have been delivered or have failed
// permanently.
func (m *fakeMailer) notifyAfter(count int, done func()) { m.pendingMails, m.onAllDone = count, done }

// send delivers a mail by printing it. It fails with errMailboxFull, which is transient, or with
// errNoMailbox, which is permanent.
func (m *fakeMailer) send(to, text string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rejectionsLeft[to] > 0 {
		m.rejectionsLeft[to]--
		fmt.Printf("to %s: %v\n", to, errMailboxFull)
		return errMailboxFull
	}
	if m.pendingMails--; m.pendingMails == 0 {
		defer m.onAllDone()
	}
	if m.missingMailboxes[to] {
		return errNoMailbox
	}
	fmt.Printf("to %s: %s\n", to, text)
	return nil
}
