package health

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// evaluateStates reports why handlers do not run.
func (s *snapshot) evaluateStates() {
	const remedy = "Fix that cause. The handlers then continue by themselves."
	active := make(map[string]bool)
	for _, g := range s.Groups {
		active[g.Name] = slices.ContainsFunc(g.Members, func(m samsa.MemberInfo) bool { return !m.Away })
	}
	for _, group := range slices.Sorted(maps.Keys(s.diagnostics)) {
		verified := slices.ContainsFunc(s.states, func(state keyState) bool { return state.names.Group == group && keystate.NeedsOperator(state.err) })
		switch report := s.diagnostics[group]; {
		case report.Paused == "", verified && !active[group] && !report.Stateless: // the loop below has the same cause
		case report.Stateless:
			s.add(Problem{
				Kind: PausedHandler, Group: group, Remedy: s.remedyUnlessDiskFull(remedy),
				Message: fmt.Sprintf("Handlers of group %s are paused: %s.", formatGroup(group), quoteCause(report.Paused)),
			})
		default:
			s.addPausedState(group, report.Paused, s.remedyUnlessDiskFull(remedy))
		}
	}
	for _, state := range s.states {
		switch {
		case state.err == nil:
		case errors.Is(state.err, keystate.ErrProgressLost) && active[state.names.Group]:
			// Their first commit may be in flight. Otherwise they are about to leave.
		case errors.Is(state.err, keystate.ErrProgressLost) && s.diagnostics[state.names.Group].Stateless:
			// A takeover is paused, and its remedy may bring the progress back.
		case errors.Is(state.err, keystate.ErrInputReplaced) && active[state.names.Group]:
			// They are about to leave, are of an earlier release, or no longer read that input.
		case errors.Is(state.err, keystate.ErrInputReplaced): // without the owner topic, they would accept the values
			s.addPausedState(state.names.Group, state.err.Error(),
				fmt.Sprintf("%s If the state is no longer used, run `samsa topic delete %s`, and then `samsa topic delete %s`.",
					remedy, shellWord(state.names.State), shellWord(state.ownerTopic)))
		case keystate.NeedsOperator(state.err):
			s.addPausedState(state.names.Group, state.err.Error(),
				fmt.Sprintf("%s If the state is no longer used, run `samsa topic delete %s`.", remedy, shellWord(state.ownerTopic)))
		default:
			s.add(Problem{
				Kind: Unchecked, Topic: state.ownerTopic, Remedy: "Fix the other problems, and check again.",
				Message: fmt.Sprintf("The state of topic %s could not be checked: %v.", state.ownerTopic, state.err),
			})
		}
	}
}

func (s *snapshot) addPausedState(group, cause, remedy string) {
	s.add(Problem{
		Kind: PausedState, Group: group, Remedy: remedy,
		Message: fmt.Sprintf("Handlers of group %s cannot use their state: %s.", formatGroup(group), quoteCause(cause)),
	})
}

// quoteCause replaces backquotes, which would mark a command, and the quotes of the many names, which would be
// hard to read with escapes.
func quoteCause(cause string) string {
	return strconv.Quote(strings.NewReplacer("`", "'", `"`, "'").Replace(cause))
}
