package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

const (
	notEnforcedWarning = "ACLs are stored but not enforced, so they restrict nobody; samsa acl enforce on enforces them"
	lockOutRemedy      = "if you are locked out, repeat the command on a broker's machine with -dir and its data directory, or restart a broker with -add-super-user NAME or SAMSA_ADD_SUPER_USER=NAME"
)

// explainACLError gives an error of the acl commands its exit code and remedy.
func explainACLError(err error) error {
	switch {
	case errors.Is(err, acl.ErrInvalid):
		return cli.UsageError(err.Error())
	case errors.Is(err, samsa.ErrDenied):
		return fmt.Errorf("%w\n%s", err, lockOutRemedy)
	}
	return err
}

func (c *invocation) readPermissions() (samsa.Permissions, error) {
	p, err := c.client.Permissions(c.ctx)
	return p, explainACLError(err)
}

// reportACLChange prints the outcome of a change, and warns if it has no effect yet.
func (c *invocation) reportACLChange(err error, format string, args ...any) error {
	if err != nil {
		return c.wrapChangeError(explainACLError(err))
	}
	c.PrintInfo(format, args...)
	// A broker that requires ACLs enforces them before it has switched them on for the cluster.
	if c.aclStatus() != aclsEnforced && unexported.Router(c.client).ACLs().BrokerRequiringACLs(c.ctx) == partition.NoBroker {
		c.Warn(notEnforcedWarning)
	}
	return nil
}

func grantActivity(f *flagSet) func(*invocation) error {
	parse := defineGrantArgs(f)
	return func(c *invocation) error {
		grants, err := parse(c.args)
		if err != nil {
			return err
		}
		c.warnOfListAsPrincipal()
		c.warnOfSeparators("group", grants[0].Group)
		if hasSpaceInItem(c.args[2]) {
			c.Warn("%.300q is %d names, because a name has no spaces; separate several with commas", c.args[2], len(grants))
		}
		return c.reportACLChange(c.client.Grant(c.ctx, grants...), "granted: %s", formatEach(grants, formatGrant))
	}
}

func revokeActivity(f *flagSet) func(*invocation) error {
	parse := defineGrantArgs(f)
	return func(c *invocation) error {
		grants, err := parse(c.args)
		if err != nil {
			return err
		}
		p, err := c.readPermissions()
		if err != nil {
			return err
		}
		if missing := notIn(p.Grants(), grants); len(missing) > 0 {
			return fmt.Errorf("no such grant: %s\nsamsa acl list shows the grants", formatEach(missing, formatGrant))
		}
		text := formatEach(grants, formatGrant)
		if err := c.confirm("revoke %s", text); err != nil {
			return err
		}
		return c.reportACLChange(c.client.Revoke(c.ctx, grants...), "revoked: %s", text)
	}
}

// createACLs returns the command "acl allow" or "acl deny". Only a denial can stop a running client, so only
// that needs a confirmation.
func createACLs(deny bool) func(*flagSet) func(*invocation) error {
	return func(f *flagSet) func(*invocation) error {
		parse := defineACLArgs(f)
		return func(c *invocation) error {
			c.warnOfListAsPrincipal()
			acls, err := parse(c.args, deny)
			text := formatEach(acls, formatACL)
			if err == nil {
				c.warnOfUnusedOperations(acls)
			}
			if err == nil && deny {
				c.warnOfDeniedSuperUser(acls[0].Principal, acls)
				err = c.confirm("%s", text)
			}
			if err != nil {
				return err
			}
			return c.reportACLChange(c.client.CreateACLs(c.ctx, acls...), "added: %s", text)
		}
	}
}

func removeACLs(f *flagSet) func(*invocation) error {
	parse := defineACLArgs(f)
	deny := f.Bool("deny", false, "remove ACLs that deny, instead of those that allow")
	return func(c *invocation) error {
		acls, err := parse(c.args, *deny)
		if err != nil {
			return err
		}
		p, err := c.readPermissions()
		if err != nil {
			return err
		}
		if missing := notIn(p.ACLs, acls); len(missing) > 0 {
			return fmt.Errorf("no such ACL: %s\nsamsa acl list -all shows the ACLs; -deny and -host must match too", formatEach(missing, formatACL))
		}
		text := formatEach(acls, formatACL)
		if err := c.confirm("remove %s", text); err != nil {
			return err
		}
		return c.reportACLChange(c.client.DeleteACLs(c.ctx, acls...), "removed: %s", text)
	}
}

func addSuperUser(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		c.warnOfListAsPrincipal()
		principal, err := cli.ParsePrincipal(c.args[0])
		if err != nil {
			return err
		}
		if err = c.client.AddSuperUser(c.ctx, principal); err == nil {
			c.warnOfDeniedSuperUser(principal, nil)
		}
		return c.reportACLChange(err, "%s is a super user", principal)
	}
}

func removeSuperUser(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		principal, err := cli.ParsePrincipal(c.args[0])
		if err != nil {
			return err
		}
		p, err := c.readPermissions()
		if err != nil {
			return err
		}
		if !slices.Contains(p.SuperUsers, principal) {
			return fmt.Errorf("%s is no super user; samsa acl list shows them", principal)
		}
		if p.Enforced && len(p.SuperUsers) == 1 {
			c.Warn("without a super user, changing the ACLs takes the permission alter on the cluster, or -dir on a broker's machine")
		}
		if err := c.confirm("remove the super user %s, which leaves %s", principal, textfmt.Plural(len(p.SuperUsers)-1, "super user")); err != nil {
			return err
		}
		return c.reportACLChange(c.client.RemoveSuperUser(c.ctx, principal), "%s is no longer a super user", principal)
	}
}

func enforceACLs(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		word := strings.ToLower(strings.TrimSpace(c.args[0]))
		on := word == "on" || word == "true"
		if !on && word != "off" && word != "false" {
			return cli.UsageError(fmt.Sprintf("%.64q is neither on nor off", c.args[0]))
		}
		p, err := c.readPermissions()
		if err != nil {
			return err
		}
		question, result := "stop enforcing the ACLs, so that they restrict nobody", aclsNotEnforced
		if on {
			question = fmt.Sprintf("enforce %s with %s, and deny everything else", textfmt.Plural(len(p.ACLs), "ACL"), textfmt.Plural(len(p.SuperUsers), "super user"))
			result = aclsEnforced
		}
		if err := c.confirm("%s", question); err != nil {
			return err
		}
		if err := c.client.EnforceACLs(c.ctx, on); err != nil {
			if p.Enforced { // otherwise nobody is locked out
				err = explainACLError(err)
			}
			return c.wrapChangeError(err)
		}
		c.PrintInfo("ACLs are %s", result)
		return nil
	}
}

// notIn returns the items that stored lacks.
func notIn[T comparable](stored, items []T) []T {
	set := make(map[T]bool, len(stored))
	for _, item := range stored {
		set[item] = true
	}
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return set[item] })
}
