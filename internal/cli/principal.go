package cli

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa/partition/acl"
)

// ParsePrincipal returns the form "User:NAME" of a principal. After "User:", it accepts any name. Without that,
// it rejects text that is probably a list or a certificate's subject, because its ACLs would match nobody.
func ParsePrincipal(text string) (string, error) {
	name := strings.TrimSpace(text)
	switch kind, rest, found := strings.Cut(name, ":"); {
	case found && strings.EqualFold(kind, "User"):
		name = strings.TrimSpace(rest)
	case strings.ContainsAny(name, `:,;="'`), name != acl.Wildcard && strings.Contains(name, acl.Wildcard):
		return "", UsageError(fmt.Sprintf("%.300q is no principal; give one login, the first name in one certificate, or * for everybody. If this is such a name, put User: before it", text))
	}
	if name == "" {
		return "", UsageError("the principal is empty; give a login or the name in a certificate, or ANONYMOUS for clients that have neither")
	}
	return acl.User(name), nil
}
