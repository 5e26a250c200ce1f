package cli

import "time"

// Flags is the part of a flag.FlagSet with which shared code defines its flags.
type Flags interface {
	BoolVar(p *bool, name string, value bool, usage string)
	StringVar(p *string, name, value, usage string)
	DurationVar(p *time.Duration, name string, value time.Duration, usage string)
	Func(name, usage string, set func(string) error)
	BoolFunc(name, usage string, set func(string) error)
}
