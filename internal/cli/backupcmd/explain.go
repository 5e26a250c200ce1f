package backupcmd

import (
	"regexp"
	"strings"
)

// flagsByName maps the Go names in the errors of package backup to flags and commands.
var flagsByName = map[string]string{
	"RestoreConfig.Point":   "-point",
	"RestoreConfig.At":      "-at",
	"RestoreConfig.Topics":  "-topics",
	"RestoreConfig.Rename":  "-rename",
	"RestoreConfig.Gap":     "-gap",
	"RestoreConfig.NewIDs":  "-new-ids",
	"RestoreConfig.Adopt":   "-adopt",
	"RestoreConfig.Partial": "-partial",
	"VerifyConfig.Deep":     "-deep",
	"Config.Interval":       "-interval",
	"Config.Keep":           "-keep",
	"Config.Topics":         "-topics",
	"backup.Restore":        "samsa backup restore",
	"backup.Verify":         "samsa backup verify",
	"backup.Skip":           "samsa skip",
}

// goName also matches quoted text, so that the user's input is skipped.
var goName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b(?:(?:[sS]et|[cC]all) )?(?:\w*Config|backup)\.\w+`)

// Explain rewrites an error of package backup to name flags and commands. It returns nil for nil.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	text := goName.ReplaceAllStringFunc(strings.TrimPrefix(err.Error(), "backup: "), func(match string) string {
		at := strings.LastIndex(match, " ") + 1
		replacement, ok := flagsByName[match[at:]]
		if !ok {
			return match
		}
		return strings.NewReplacer("set", "give", "Set", "Give", "call", "run", "Call", "Run").Replace(match[:at]) + replacement
	})
	return explainedError{text, err}
}

type explainedError struct {
	text  string
	cause error
}

func (e explainedError) Error() string { return e.text }

func (e explainedError) Unwrap() error { return e.cause }
