package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
)

func listGroups(*flags) func(*call) error {
	return func(c *call) error {
		names, err := c.client.Groups(c.ctx)
		if err != nil {
			return err
		}
		return c.list(names)
	}
}

// group returns a group that exists.
func (c *call) group(name string) (samsa.GroupInfo, error) {
	info, err := c.client.Group(name).Info(c.ctx)
	if errors.Is(err, samsa.ErrUnknownGroup) {
		return info, noGroup(name)
	}
	return info, err
}

func noGroup(name string) error {
	return fmt.Errorf("group %q has neither members nor offsets; samsa group list shows the names", name)
}

func showGroup(f *flags) func(*call) error {
	most := f.Int64("max-lag", -1, "exit with code 3 if the group is more `records` behind in a partition (default no limit)")
	oldest := f.Duration("max-age", 0, "exit with code 3 if the oldest record that the group has still to read is older than this `time` (default no limit)")
	again := watchFlag(f)
	return func(c *call) error {
		return c.watch(*again, func() error {
			info, err := c.group(c.args[0])
			if err != nil {
				return err
			}
			lags, err := handle.LagOf(c.ctx, c.client, info)
			if err != nil && *oldest > 0 {
				return err
			}
			for i, p := range info.Partitions {
				_, info.Partitions[i].Lag = window.Lag(p)
			}
			if err := c.print(info, func(row func(...any)) { describe(info, lags, row) }); err != nil {
				return err
			}
			return tooFar(info, lags, *most, *oldest)
		})
	}
}

// tooFar returns a problem if a group is further behind than it may be.
func tooFar(info samsa.GroupInfo, lags []handle.Lag, most int64, oldest time.Duration) error {
	for _, p := range info.Partitions {
		if most >= 0 && int64(p.Lag) > most {
			return problem(fmt.Sprintf("group %s is %d records behind in %s/%d; the limit is %d", info.Name, p.Lag, p.Topic, p.Partition, most))
		}
	}
	for _, l := range lags {
		if oldest > 0 && l.Age > oldest {
			return problem(fmt.Sprintf("group %s is %v behind in %s; the limit is %v", info.Name, l.Age.Round(time.Second), l.Topic, oldest))
		}
	}
	return nil
}

func describe(info samsa.GroupInfo, lags []handle.Lag, row func(...any)) {
	holders := make(map[samsa.TopicPartition]string)
	for _, m := range info.Members {
		name := m.ID
		if called := cmp.Or(m.InstanceID, m.Client); called != "" {
			name = fmt.Sprintf("%s (%s)", called, m.ID)
		}
		for _, p := range m.Assigned {
			holders[p] = name
		}
	}
	slices.SortFunc(info.Partitions, func(a, b samsa.GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	row("PARTITION", "COMMITTED", "END", "LAG", "MEMBER")
	for _, p := range info.Partitions {
		row(fmt.Sprintf("%s/%d", p.Topic, p.Partition), offset(p.Committed), offset(p.End), p.Lag, holders[p.TopicPartition])
	}
	if len(info.Members) > 0 {
		row()
		row("MEMBER", "CLIENT", "INSTANCE", "PARTITIONS", "STATE")
	}
	for _, m := range info.Members {
		state := "live"
		if m.Away {
			state = "away"
		}
		row(m.ID, cmp.Or(m.Client, "-"), cmp.Or(m.InstanceID, "-"), len(m.Assigned), state)
	}
	row()
	row(fmt.Sprintf("%s, members: %d, assignor: %s", info.Status, len(info.Members), cmp.Or(info.Assignor, "not known")))
	for _, l := range lags {
		if l.Age >= time.Second {
			row(fmt.Sprintf("the oldest record to read in %s is %v old", l.Topic, l.Age.Round(time.Second)))
		}
	}
}

// offset returns an offset for people.
func offset(off samsa.Offset) string {
	if off < 0 {
		return "-"
	}
	return fmt.Sprint(off)
}

func resetGroup(f *flags) func(*call) error {
	to := f.String("to", "", "where to go on: "+moments)
	return func(c *call) error {
		start, err := parseMoment(*to)
		if err != nil {
			return misuse("-to: " + err.Error())
		}
		for _, name := range c.args[1:] {
			if _, err := c.topic(name); err != nil {
				return err
			}
		}
		g := c.client.Group(c.args[0])
		info, err := g.Info(c.ctx)
		creates := errors.Is(err, samsa.ErrUnknownGroup)
		if creates && len(c.args) == 1 {
			return fmt.Errorf("%w\na reset that names topics would create it", noGroup(g.Name()))
		} else if err != nil && !creates {
			return err
		}
		positions, err := g.Positions(c.ctx, start, c.args[1:]...)
		if err != nil {
			return err
		}
		if len(info.Members) == 0 { // else the cluster refuses it, and names the members
			if err := c.showReset(info, positions); err != nil {
				return err
			}
			question := "let group %s go on there"
			if creates {
				question = "create group %s at these offsets"
				c.warn("group %q does not exist, so this reset would create it; samsa group list shows the names", g.Name())
			}
			if err := c.confirm(question, g.Name()); err != nil {
				return err
			}
		}
		return c.changed(g.Commit(c.ctx, positions...))
	}
}

// showReset prints what a reset changes.
func (c *call) showReset(info samsa.GroupInfo, positions []samsa.Position) error {
	committed := make(map[samsa.TopicPartition]samsa.Offset)
	for _, p := range info.Partitions {
		committed[p.TopicPartition] = p.Committed
	}
	if c.json {
		for _, p := range positions {
			if err := c.print(p, nil); err != nil {
				return err
			}
		}
		return nil
	}
	return c.print(nil, func(row func(...any)) {
		row("PARTITION", "COMMITTED", "NEW")
		for _, p := range positions {
			old, ok := committed[p.TopicPartition]
			if !ok {
				old = -1
			}
			row(fmt.Sprintf("%s/%d", p.Topic, p.Partition), offset(old), offset(p.Offset))
		}
	})
}

func evictMember(*flags) func(*call) error {
	return func(c *call) error {
		info, err := c.group(c.args[0])
		if err != nil {
			return err
		}
		id := c.args[1]
		at := slices.IndexFunc(info.Members, func(m samsa.MemberInfo) bool { return m.ID == id || m.InstanceID == id })
		if at >= 0 { // else the cluster refuses it, and names the members
			m := info.Members[at]
			if err := c.confirm("take %d partitions of group %s from member %s", len(m.Assigned), info.Name, id); err != nil {
				return err
			}
			id = m.ID
		}
		if err := c.changed(c.client.Group(info.Name).Evict(c.ctx, id)); err != nil {
			return err
		}
		c.say("member %s is evicted", c.args[1])
		return nil
	}
}

func deleteGroup(*flags) func(*call) error {
	return func(c *call) error {
		info, err := c.group(c.args[0])
		if err != nil {
			return err
		}
		if len(info.Members) == 0 { // else the cluster refuses it, and names the members
			if err := c.confirm("delete group %s with all its offsets", info.Name); err != nil {
				return err
			}
		}
		if err := c.changed(c.client.Group(info.Name).Delete(c.ctx)); err != nil {
			return err
		}
		c.say("group %s is deleted", info.Name)
		return nil
	}
}
