package classic

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A script drives a Group. Members have a session timeout of 10 s and a rebalance timeout of 30 s.
// Each method returns the replies that it causes as text, in order.
type script struct {
	Group
	now     time.Time
	senders []string // by token-1
}

func (s *script) send(sender string, r Request) string {
	s.senders = append(s.senders, sender)
	return s.format(s.Handle(s.now, uint64(len(s.senders)), &r))
}

func (s *script) format(replies []Reply) string {
	var all []string
	for _, reply := range replies {
		text, r := "ok", reply.Response
		switch {
		case r.Error != 0:
			text = fmt.Sprint("error ", r.Error)
		case r.Left != nil:
			text = fmt.Sprint("left ", r.Left)
		case r.Generation > 0:
			text = fmt.Sprintf("generation %d %s led by %s", r.Generation, r.Protocol, r.Leader)
			if len(r.Members) > 0 {
				text += fmt.Sprint(" of ", len(r.Members))
			}
			if r.SkipAssignment {
				text += " skipping"
			}
		case r.Protocol != "":
			text = "gets " + string(r.Assignment.Data)
		}
		all = append(all, s.senders[reply.Token-1]+": "+text)
	}
	return strings.Join(all, "; ")
}

// join rejoins if id is a member or pending, and otherwise joins without an ID.
func (s *script) join(id string, options ...func(*Request)) string {
	r := Request{Op: Join, ProtocolType: "consumer", NewID: id, Member: Member{SessionMs: 10_000, RebalanceMs: 30_000, Protocols: []Protocol{{Name: "range"}}}}
	if _, pending := s.pendingIDs[id]; pending || s.memberByID(id) != nil {
		r.Member.ID, r.NewID = id, "unused"
	}
	for _, o := range options {
		o(&r)
	}
	return s.send(id, r)
}

func instance(name string) func(*Request) { return func(r *Request) { r.Member.Instance = name } }
func requireID(r *Request)                { r.RequireID = true }
func delayed(r *Request)                  { r.InitialDelayMs = 3000 }

func protocols(names ...string) func(*Request) {
	return func(r *Request) {
		r.Member.Protocols = nil
		for _, name := range names {
			r.Member.Protocols = append(r.Member.Protocols, Protocol{Name: name})
		}
	}
}

// request sends a request in the current generation. A Sync assigns each member its ID in capitals.
func (s *script) request(op Op, id string, options ...func(*Request)) string {
	r := Request{Op: op, Generation: s.Generation, Member: Member{Identity: Identity{ID: id}}}
	for _, m := range s.members {
		r.Assignments = append(r.Assignments, MemberAssignment{m.ID, Assignment{Data: []byte(strings.ToUpper(m.ID))}})
	}
	for _, o := range options {
		o(&r)
	}
	return s.send(id, r)
}

func (s *script) leave(ids ...Identity) string {
	return s.send("admin", Request{Op: Leave, Leaving: ids})
}

// wait advances the time, and ticks only when the group asks for it. The members alive send a
// heartbeat each second.
func (s *script) wait(seconds int, alive ...string) (replies string) {
	for range seconds {
		s.now = s.now.Add(time.Second)
		for _, id := range alive {
			s.request(Heartbeat, id)
		}
		if wake := s.Wake(); !wake.IsZero() && !s.now.Before(wake) {
			replies += s.format(s.Tick(s.now, s.now))
		}
	}
	return replies
}

type expectations = [][2]string // pairs of actual and expected replies

func check(t *testing.T, steps expectations) {
	t.Helper()
	for i, step := range steps {
		require.Equal(t, step[1], step[0], "step %d", i+1)
	}
}

func TestEmptyGroup(t *testing.T) {
	for name, run := range map[string]func(s *script) expectations{
		"a new member must repeat its request with an ID": func(s *script) expectations {
			return expectations{{s.join("a", requireID), "a: error 79"}, {s.join("a"), "a: generation 1 range led by a of 1"}}
		},
		"a static member need not": func(s *script) expectations {
			return expectations{{s.join("a", requireID, instance("i")), "a: generation 1 range led by a of 1"}}
		},
		"a pending ID expires": func(s *script) expectations {
			return expectations{{s.join("a", requireID) + s.wait(10), "a: error 79"}, {s.join("a", func(r *Request) { r.Member.ID = "a" }), "a: error 25"}}
		},
		"the initial delay repeats while members arrive": func(s *script) expectations {
			return expectations{
				{s.join("a", delayed) + s.wait(2) + s.join("b") + s.wait(3), ""},
				{s.wait(1), "a: generation 1 range led by a of 2; b: generation 1 range led by a"},
			}
		},
		"members vote among the common protocols": func(s *script) expectations {
			return expectations{
				{s.join("a", delayed, protocols("x", "y", "z")) + s.join("b", protocols("w", "y", "x")) + s.join("c", protocols("z", "y", "x")), ""},
				{s.join("d", protocols("z", "w")), "d: error 23"},
				{s.wait(6), "a: generation 1 y led by a of 3; b: generation 1 y led by a; c: generation 1 y led by a"},
			}
		},
		"a retried request adds no second member": func(s *script) expectations {
			return expectations{
				{s.join("a", delayed), ""},
				{s.join("a", func(r *Request) { r.Member.ID, r.NewID = "", "a" }), "a: error 27"},
				{s.wait(3), "a: generation 1 range led by a of 1"},
			}
		},
		"metadata is limited": func(s *script) expectations {
			return expectations{{s.join("a", func(r *Request) { r.Member.Protocols[0].Metadata = make([]byte, maxGroupBytes) }), "a: error 81"}}
		},
	} {
		t.Run(name, func(t *testing.T) { check(t, run(&script{now: time.Unix(1000, 0)})) })
	}
}

// Each case starts in generation 1, with the static leader a (instance i) and the dynamic member b.
func TestStableGroup(t *testing.T) {
	stale := func(r *Request) { r.Generation-- }
	for name, run := range map[string]func(s *script) expectations{
		"a new member causes a rebalance": func(s *script) expectations {
			return expectations{
				{s.join("c"), ""},
				{s.request(Heartbeat, "a"), "a: error 27"},
				{s.request(Commit, "a"), "a: ok"},
				{s.request(Sync, "b"), "b: error 27"},
				{s.join("a") + s.join("b"), "a: generation 2 range led by a of 3; b: generation 2 range led by a; c: generation 2 range led by a"},
				{s.request(Commit, "a"), "a: error 27"},
				{s.request(Commit, "a", stale), "a: error 22"},
				{s.request(Heartbeat, "a"), "a: ok"},
				{s.request(Sync, "c"), ""},
				{s.request(Sync, "a"), "a: gets A; c: gets C"},
				{s.request(Sync, "b"), "b: gets B"},
			}
		},
		"a follower rejoins without a rebalance unless it has changed": func(s *script) expectations {
			return expectations{{s.join("b"), "b: generation 1 range led by a"}, {s.join("b", protocols("range", "x")) + s.request(Heartbeat, "a"), "a: error 27"}}
		},
		"the leader rejoins with a rebalance": func(s *script) expectations {
			return expectations{{s.join("a") + s.request(Heartbeat, "b"), "b: error 27"}}
		},
		"requests are validated": func(s *script) expectations {
			return expectations{
				{s.request(Heartbeat, "x"), "x: error 25"},
				{s.request(Heartbeat, "b", instance("i")), "b: error 82"},
				{s.request(Heartbeat, "b", instance("j")), "b: error 25"},
				{s.request(Sync, "b", stale), "b: error 22"},
				{s.request(Sync, "b", func(r *Request) { r.Protocol = "x" }), "b: error 23"},
				{s.join("c", func(r *Request) { r.ProtocolType = "connect" }), "c: error 23"},
			}
		},
		"a session expires": func(s *script) expectations {
			return expectations{
				{s.wait(9, "b") + s.request(Heartbeat, "b"), "b: ok"},
				{s.wait(1) + s.join("b"), "b: generation 2 range led by b of 1"},
			}
		},
		"a dynamic member that does not rejoin is removed": func(s *script) expectations {
			return expectations{{s.join("a") + s.wait(29, "b"), ""}, {s.wait(1), "a: generation 2 range led by a of 1"}}
		},
		"a static member that does not rejoin stays, but does not lead": func(s *script) expectations {
			return expectations{{s.join("b", protocols("range", "x")) + s.wait(30, "a"), "b: generation 2 range led by b of 2"}}
		},
		"a leader that does not assign is removed": func(s *script) expectations {
			s.join("a")
			s.join("b")
			return expectations{{s.request(Sync, "b") + s.wait(29, "a"), ""}, {s.wait(1), "b: error 27"}, {s.join("b"), "b: generation 3 range led by b of 1"}}
		},
		"a pending member holds up the rebalance": func(s *script) expectations {
			s.join("c", requireID)
			return expectations{{s.join("a") + s.join("b") + s.wait(9), ""}, {s.wait(1), "a: generation 2 range led by a of 2; b: generation 2 range led by a"}}
		},
		"a restarted static leader keeps its assignment": func(s *script) expectations {
			return expectations{
				{s.join("c", instance("i")), "c: generation 1 range led by a"},
				{s.request(Sync, "c"), "c: gets A"},
				{s.request(Heartbeat, "a", instance("i")), "a: error 82"},
				{s.join("d", instance("i"), func(r *Request) { r.CanSkipAssignment = true }), "d: generation 1 range led by d of 2 skipping"},
				{s.request(Heartbeat, "b"), "b: ok"},
			}
		},
		"a restarted static member fences a waiting request": func(s *script) expectations {
			return expectations{{s.join("a") + s.join("c", instance("i")), "a: error 82"}}
		},
		"members leave": func(s *script) expectations {
			return expectations{
				{s.leave(Identity{Instance: "j"}, Identity{"b", "i"}, Identity{Instance: "i"}, Identity{ID: "b"}), "admin: left [25 82 0 0]"},
				{s.State.String(), "Empty"},
				{s.join("c"), "c: generation 3 range led by c of 1"},
			}
		},
		"a restored group continues": func(s *script) expectations {
			s.Group = Restore(s.now, s.Header, s.Members())
			return expectations{{s.wait(40, "a", "b") + s.request(Sync, "b"), "b: gets B"}, {s.wait(10) + s.State.String(), "Empty"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &script{now: time.Unix(1000, 0)}
			s.join("a", instance("i"), delayed)
			s.join("b")
			s.wait(6)
			require.Equal(t, "a: gets A; b: gets B", s.request(Sync, "b")+s.request(Sync, "a"))
			check(t, run(s))
		})
	}
}
