package deploy

// A rule is one row of the table. [Change.verdict] fills in the placeholders of its texts.
type rule struct {
	name            string
	applies         func(Change) bool
	action          Action
	problem, remedy string
}

// rules is ordered by precedence. A change that matches none continues, as do an added input, an added
// state, and a longer, shorter or removed expiry.
var rules = []rule{
	// A state belongs to one name, kind and input.
	{
		name: "process renamed",
		applies: func(c Change) bool {
			return c.Claim == SameState && c.Former.Kind == Process && c.Current.Kind == Process
		},
		action:  Pause,
		problem: `topic "{state}" holds the state of process "{former}", and a process cannot be renamed`,
		remedy:  `use the name "{former}"; only a separate process gets its own name and state, and handles all retained records`,
	},
	{
		name:    "state of another kind",
		applies: func(c Change) bool { return c.Claim == SameState && c.involvesProcess() },
		action:  Pause,
		problem: `topic "{state}" holds the state of {former kind} "{former}", which a {kind} cannot continue`,
		remedy:  `give the {kind} its own state`,
	},
	{
		name:    "state of another input",
		applies: func(c Change) bool { return c.Claim == SameState && len(c.removedInputs()) > 0 },
		action:  Pause,
		problem: `topic "{state}" holds the state of group "{former}" for topic "{removed inputs}"`,
		remedy:  `give each group and input its own state, or stop that group and delete topic "{owner}" to continue the values with the new input`,
	},
	{
		name:    "state of another group",
		applies: func(c Change) bool { return c.Claim == SameState && c.isRename() },
		action:  Pause,
		problem: `topic "{state}" holds the state of group "{former}"`,
		remedy:  `give each group its own state or, to rename the group, set handle.Config.FormerGroup to "{former}"`,
	},
	{
		name:    "process with two states",
		applies: func(c Change) bool { return c.Claim == OtherState },
		action:  Pause,
		problem: `process "{name}" has state "{former state}", not "{state}"`,
		remedy:  `give each process its own name or, to replace its state, stop it and delete topic "{former owner}"`,
	},
	{
		name:    "process without its state",
		applies: func(c Change) bool { return c.Claim == NewState },
		action:  Pause,
		problem: `process "{name}" has already handled records, but state "{state}" is new, and lacks their values and timers`,
		remedy:  `if another service has that process, give this one its own name; otherwise use the state's former name, or {start over}`,
	},

	// A group takes over from one with another name once that is stopped and drained.
	{
		name:    "rename of a process",
		applies: func(c Change) bool { return c.Progress == Elsewhere },
		action:  Pause,
		problem: `a process has taken over its progress`,
		remedy:  `first deploy the handler under the name "{former}"`,
	},
	{
		name:    "rename of a paused group",
		applies: func(c Change) bool { return c.isRename() && c.Work == HeldRecords },
		action:  Pause,
		problem: `it is paused`,
		remedy:  "run `samsa group resume {former}`",
	},
	{
		name:    "rename with dead letters",
		applies: func(c Change) bool { return c.isRename() && c.Work == DeadLetters },
		action:  Pause,
		problem: `it has unfinished jobs`,
		remedy:  "see `samsa dead list {former}`, and drop the dead letters or handle them under that name",
	},
	{
		name:    "rename with jobs",
		applies: func(c Change) bool { return c.isRename() && c.Work == Jobs },
		action:  Pause,
		problem: `it has unfinished jobs in topic "{topics}"`,
		remedy:  `run the handlers under that name until the jobs are finished or canceled`,
	},
	{
		name:    "rollback of a running group",
		applies: func(c Change) bool { return c.Rollback && c.Running },
		action:  Wait,
		problem: `waiting for its members to stop`,
		remedy:  `unless this is a rollback, choose another name`,
	},
	{
		name:    "rename of a running group",
		applies: func(c Change) bool { return c.isRename() && c.Running },
		action:  Wait,
		problem: `waiting for its members to stop`,
		remedy:  `if they belong to another service, remove FormerGroup`,
	},

	// So do a handler and a process with the same name.
	{
		name:    "former handler renamed",
		applies: func(c Change) bool { return c.Progress == Renamed },
		action:  Pause,
		problem: `handler "{name}" was renamed to "{group}", which has its progress`,
		remedy:  `first deploy the handler under the name "{name}", which takes the progress back`,
	},
	{
		name:    "former handler paused",
		applies: func(c Change) bool { return c.Progress.Moves() && c.Work == HeldRecords },
		action:  Pause,
		problem: `process "{name}" does not take over while its group is paused`,
		remedy:  "run `samsa group resume {name}`",
	},
	{
		name:    "progress lost",
		applies: func(c Change) bool { return c.Progress == Lost },
		action:  Pause,
		problem: `group "{group}" was deleted, has expired or may not be read, so {kind} "{name}" would apply records again`,
		remedy:  "run `samsa group reset {progress group} {topics} -to TIME` with the time at which that group stopped, or restore the whole service",
	},
	{
		name:    "former kind has dead letters",
		applies: func(c Change) bool { return c.Progress.Moves() && c.Work == DeadLetters },
		action:  Pause,
		problem: `{former kind} "{name}" has dead letters, which the {kind} cannot take over`,
		remedy:  "run `samsa dead send-back {group} -all` and let the {former kind} handle them, or drop them",
	},
	{
		name:    "former kind is running",
		applies: func(c Change) bool { return c.Running },
		action:  Wait,
		problem: `{kind} "{name}" waits for the {former kind} with that name to stop`,
		remedy:  `finish the deploy; if they belong to different services, give each its own name`,
	},
	{
		name:    "former build may restart",
		applies: func(c Change) bool { return c.JustStopped },
		action:  Wait,
		problem: `waiting for {former kind} "{former}" to stay without members`,
		remedy:  `finish the deploy`,
	},
	{
		name:    "former kind has jobs",
		applies: func(c Change) bool { return c.Progress.Moves() && c.Work == Jobs },
		action:  Pause,
		problem: `{former kind} "{name}" has unfinished jobs, which the {kind} cannot take over`,
		remedy:  "run the {former kind} until the jobs of `samsa job list {group}` are finished or canceled",
	},
	{
		name:    "former process has records",
		applies: func(c Change) bool { return c.Progress.Moves() && c.Work == Inbox },
		action:  Pause,
		problem: `process "{name}" has unfinished records in its inbox, which the handler would skip`,
		remedy:  "run `samsa group pause {input group}`, and run the process until `samsa group show {name}` has no lag in the inbox",
	},
	{
		name:    "former process has timers",
		applies: func(c Change) bool { return c.Progress.Moves() && c.Work == Timers },
		action:  Pause,
		problem: `process "{name}" has pending timers, which the handler cannot fire`,
		remedy:  "run `samsa group pause {timer group}` to keep them until the process returns",
	},

	// An operator has chosen the positions, or a build of release 0.5.0 has run.
	{
		name:    "work left behind",
		applies: func(c Change) bool { return c.Work != "" && c.Work != HeldRecords },
		action:  Warn,
		problem: `the {kind} continues from its own offsets, but the former {former kind} has left {work} in group "{group}"`,
		remedy:  "review them with `samsa job list {group}`; only the {former kind} can finish them",
	},
	{
		name:    "reset behind the former kind",
		applies: func(c Change) bool { return c.Progress == Rewound },
		action:  Warn,
		problem: `the offsets of group "{progress group}" are newer but lower than those of the former {former kind}, so the {kind} repeats records of {topics}`,
		remedy:  `unless that is intended, stop the {kind} and reset the group`,
	},
	{
		name:    "reset ahead of the former kind",
		applies: func(c Change) bool { return c.Skips },
		action:  Warn,
		problem: `group "{progress group}" was reset beyond the offsets of the former {former kind}, so any records in between stay unhandled`,
		remedy:  `unless that is intended, stop the {kind}, and reset the group to the time at which the {former kind} stopped, which also repeats the records that it has handled since`,
	},
	{
		name:    "offsets overtaken",
		applies: func(c Change) bool { return c.Progress == Overtaken },
		action:  Warn,
		problem: `the former {former kind} has passed the offsets of group "{progress group}" in {topics}, so the {kind} continues where that has stopped`,
		remedy:  `to handle those records again, stop the {kind} and reset the group`,
	},
	{
		name:    "process returns paused",
		applies: func(c Change) bool { return c.Work == HeldRecords },
		action:  Warn,
		problem: `the process has taken over, but group "{group}" is paused`,
		remedy:  "run `samsa group resume {group}`",
	},

	// The declaration differs from the stored descriptor.
	{
		name: "state renamed",
		applies: func(c Change) bool {
			return c.leavesState() && c.hasSuccessorState()
		},
		action:  Warn,
		problem: `the group continues with state "{state}", but has applied its previous records to state "{former state}"`,
		remedy:  `unless you have copied the values or want separate ones, use the former state again`,
	},
	{
		name:    "state removed",
		applies: func(c Change) bool { return c.leavesState() && !c.hasSuccessorState() },
		action:  Warn,
		problem: `the group no longer updates state "{former state}", whose values will lack all records from now on`,
		remedy:  `unless that is intended, return to the previous build`,
	},
	{
		name:    "input removed",
		applies: func(c Change) bool { return len(c.removedInputs()) > 0 },
		action:  Warn,
		problem: `the group no longer handles {removed inputs}; unread records, retries and dead letters from there stay unhandled`,
		remedy:  `if there are any that you need, handle that input again until they are finished`,
	},
	{
		name: "expiry added",
		applies: func(c Change) bool {
			return c.Former.State == c.Current.State && c.Former.Expiry == 0 && c.Current.Expiry > 0
		},
		action:  Warn,
		problem: `ExpireAfter is new, and an existing key of state "{state}" expires only after its next call`,
		remedy:  `send a record for each idle key to an input whose function does nothing`,
	},
}
