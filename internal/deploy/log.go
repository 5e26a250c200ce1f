package deploy

import "log/slog"

// LogWarnings logs the result of [Change.Warnings].
func (c Change) LogWarnings(logger *slog.Logger) {
	for _, v := range c.Warnings() {
		logger.Warn("deploy has changed a group", "group", c.Current.Name, "change", v.Rule, "effect", v.Problem, "remedy", v.Remedy)
	}
}
