package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/grant"
	"github.com/samsalog/samsa/partition/acl"
)

// aclKeywords lists the values of the acl commands' arguments, by placeholder.
var aclKeywords = map[string][]string{
	"ACTIVITY":  grant.Activities,
	"OPERATION": {"read", "write", "create", "delete", "alter", "describe", "describe-configs", "alter-configs", "cluster-action", "idempotent-write", "all"},
	"RESOURCE":  {"topic", "group", "cluster", "transactional-id"},
	"on|off":    {"on", "off"},
}

var keywordSeparators = strings.NewReplacer("-", "", "_", "", " ", "")

// parseKeyword also accepts Kafka's spellings, such as AlterConfigs and ALTER_CONFIGS.
func parseKeyword(placeholder, text string) (string, error) {
	for _, word := range aclKeywords[placeholder] {
		if strings.EqualFold(keywordSeparators.Replace(word), keywordSeparators.Replace(text)) {
			return word, nil
		}
	}
	return "", cli.UsageError(fmt.Sprintf("%.64q is no %s; give one of %s", text, strings.ToLower(placeholder), strings.Join(aclKeywords[placeholder], ", ")))
}

// defineGrantArgs registers -group, and returns the parser of PRINCIPAL ACTIVITY NAME.
func defineGrantArgs(f *flagSet) func(args []string) ([]samsa.Grant, error) {
	group := f.String("group", "", "the `group` that handles or consumes the topic")
	return func(args []string) (grants []samsa.Grant, _ error) {
		principal, principalErr := cli.ParsePrincipal(args[0])
		activity, activityErr := parseKeyword("ACTIVITY", args[1])
		if err := cmp.Or(principalErr, activityErr); err != nil {
			return nil, err
		}
		if activity == grant.Handle && *group == "" {
			return nil, cli.UsageError("give the group of the handlers with -group")
		}
		for _, name := range splitNonEmpty(args[2]) {
			if name == acl.Wildcard {
				name = grant.AnySuffix
			}
			g := samsa.Grant{Principal: principal, May: samsa.Activity(activity), Name: name, Group: *group}
			if _, err := g.ACLs(); err != nil {
				return nil, explainACLError(err)
			}
			grants = append(grants, g)
		}
		return grants, nil
	}
}

// splitNonEmpty returns the items of a list, or one empty item for the caller to reject.
func splitNonEmpty(list string) []string {
	if items := cli.SplitList(list); len(items) > 0 {
		return items
	}
	return []string{""}
}

// hasSpaceInItem reports whether a list has words that no comma separates.
func hasSpaceInItem(list string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(item string) bool { return len(strings.Fields(item)) > 1 })
}

// defineACLArgs registers -host and -literal, and returns the parser of PRINCIPAL OPERATION RESOURCE [NAME].
func defineACLArgs(f *flagSet) func(args []string, deny bool) ([]samsa.ACL, error) {
	host := f.String("host", acl.Wildcard, "the client's IP `address`, or a network such as 10.0.0.0/8")
	literal := f.Bool("literal", false, "NAME is one exact name, even if it has commas, spaces or asterisks")
	return func(args []string, deny bool) (acls []samsa.ACL, _ error) {
		principal, principalErr := cli.ParsePrincipal(args[0])
		resources, resourceErr := parseResources(args[2], strings.Join(args[3:], ""), *literal)
		if *host == "" { // an unset variable in a script must not allow all hosts
			return nil, cli.UsageError("-host is empty; give an IP address or a network")
		}
		for _, word := range splitNonEmpty(args[1]) {
			operation, err := parseKeyword("OPERATION", word)
			if err = cmp.Or(principalErr, err, resourceErr); err != nil {
				return nil, err
			}
			for _, a := range resources {
				a.Principal, a.Host, a.Operation, a.Deny = principal, *host, samsa.ACLOperation(operation), deny
				acls = append(acls, a)
			}
		}
		return acls, nil
	}
}

// parseResources returns ACLs that have only their resource.
func parseResources(kind, list string, literal bool) (acls []samsa.ACL, _ error) {
	word, err := parseKeyword("RESOURCE", kind)
	resource, names := samsa.ResourceType(word), cli.SplitList(list)
	switch {
	case err != nil:
		return nil, err
	case resource == samsa.ResourceCluster && (list == "" || list == acl.Wildcard):
		return []samsa.ACL{{Resource: resource, Name: acl.ClusterName}}, nil
	case literal:
		return []samsa.ACL{{Resource: resource, Name: list}}, nil
	case len(names) == 0:
		return nil, cli.UsageError(fmt.Sprintf("give the name of the %s, a prefix such as 'shop.**', or '*' for all", resource))
	case resource != samsa.ResourceTopic && hasSpaceInItem(list):
		return nil, cli.UsageError(fmt.Sprintf("%.300q has a space; separate several names with commas, or add -literal for one", list))
	}
	for _, name := range names {
		a := samsa.ACL{Resource: resource}
		if a.Name, a.Prefixed = strings.CutSuffix(name, grant.AnySuffix); a.Name == "" || name == acl.Wildcard {
			a.Name, a.Prefixed = acl.Wildcard, false
		} else if prefix, _, found := strings.Cut(a.Name, "*"); found {
			return nil, cli.UsageError(fmt.Sprintf("ACLs match only names and prefixes, not %.300q; use %.300q", name, prefix+grant.AnySuffix))
		}
		acls = append(acls, a)
	}
	return acls, nil
}

// aclNamePlaceholder returns the placeholder whose completions fit the NAME after args.
func aclNamePlaceholder(args []string) string {
	switch strings.ToLower(args[len(args)-1]) {
	case "group", grant.Cron, grant.Process:
		return "GROUP"
	case "transactional-id":
		return "TRANSACTION"
	case "cluster", grant.Outbox:
		return ""
	}
	return "TOPIC"
}

// completePrincipals returns the principals that p names, in the form in which prefix begins.
func completePrincipals(p samsa.Permissions, prefix string) []string {
	all := slices.Clone(p.SuperUsers)
	for _, a := range p.ACLs {
		all = append(all, a.Principal)
	}
	for i := range all {
		if name := strings.TrimPrefix(all[i], "User:"); strings.HasPrefix(name, prefix) {
			all[i] = name
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
