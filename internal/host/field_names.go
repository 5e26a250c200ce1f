package host

import (
	"cmp"
	"context"
	"log/slog"
	"regexp"
)

// flagOfField maps the fields that the engine's messages recommend to the flags that set them. The engine knows only
// samsa.Config and the configurations of its listeners, which the user of a host does not fill in.
var flagOfField = map[string]string{
	"Config.Addr":          "advertise",
	"Config.BrokerName":    "broker-name",
	"Config.Dir":           "dir",
	"Config.DiskLimit":     "disk-bytes",
	"Config.FoundingDelay": "founding-delay",
	"Config.MemoryLimit":   "memory-bytes",
	"Config.Secrets":       "users",
	"Config.TLS":           "certs",
	"Config.Voters":        "voters",
}

// fieldReference also matches quoted text and qualified names, so that the user's input and the fields of other
// types are skipped.
var fieldReference = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\w.]*Config\.\w+`)

// A SettingNamer returns the name by which a program's user sets a flag, or "" if the program has no such setting.
type SettingNamer func(flag string) string

// nameOfField returns the user's name for a match of fieldReference.
func (n SettingNamer) nameOfField(field string) string {
	flag := flagOfField[field]
	if flag == "" {
		return field
	}
	return cmp.Or(n(flag), field)
}

func (n SettingNamer) rename(text string) string {
	return fieldReference.ReplaceAllStringFunc(text, n.nameOfField)
}

// RenameFields returns err with the user's name for each field that it recommends. It returns nil for nil.
func (n SettingNamer) RenameFields(err error) error {
	if err == nil {
		return nil
	}
	if text := n.rename(err.Error()); text != err.Error() {
		return renamedError{err, text}
	}
	return err
}

// Logger returns a logger that renames the fields in the causes and remedies of warnings and errors. Alerts may match
// a message, so one that names a field stays as it is, and gains the attribute "setting".
func (n SettingNamer) Logger(logger *slog.Logger) *slog.Logger {
	if logger.Handler() == slog.DiscardHandler { // an outbox recognizes this handler
		return logger
	}
	return slog.New(&renamingHandler{logger.Handler(), n})
}

type renamingHandler struct {
	slog.Handler
	namer SettingNamer
}

func (h *renamingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}
	renamed := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for attr := range r.Attrs {
		renamed.AddAttrs(h.renameAttr(attr))
	}
	field := fieldReference.FindString(r.Message)
	if name := h.namer.nameOfField(field); name != field {
		renamed.AddAttrs(slog.String("setting", name))
	}
	return h.Handler.Handle(ctx, renamed)
}

func (h *renamingHandler) renameAttr(attr slog.Attr) slog.Attr {
	switch attr.Key {
	case "error", "problem", "reason", "remedy":
		switch value := attr.Value.Any().(type) {
		case error:
			return slog.Any(attr.Key, h.namer.RenameFields(value))
		case string:
			return slog.String(attr.Key, h.namer.rename(value))
		}
	}
	return attr
}

func (h *renamingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &renamingHandler{h.Handler.WithAttrs(attrs), h.namer}
}

func (h *renamingHandler) WithGroup(name string) slog.Handler {
	return &renamingHandler{h.Handler.WithGroup(name), h.namer}
}
