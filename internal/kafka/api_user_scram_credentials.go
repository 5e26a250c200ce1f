package kafka

import (
	"slices"

	"github.com/samsalog/samsa"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka keeps the ACLs, quotas and passwords of its users. Here the program that runs the listener decides. These texts
// tell clients so.
const (
	noACLs       = "there are no ACLs: the program that runs the listener decides with Config.Authorize"
	noQuotas     = "quotas are not offered"
	ownPasswords = "the program that runs the listener keeps the passwords: see Config.Secrets"
)

// describeACLs answers like a broker of Kafka without an authorizer. So do createACLs and deleteACLs.
func describeACLs() kmsg.Response {
	a := kmsg.NewPtrDescribeACLsResponse()
	a.ErrorCode, a.ErrorMessage = refuse(securityDisabled, noACLs)
	return a
}

func createACLs(r *kmsg.CreateACLsRequest) kmsg.Response {
	a := kmsg.NewPtrCreateACLsResponse()
	a.Results = make([]kmsg.CreateACLsResponseResult, len(r.Creations))
	code, text := refuse(securityDisabled, noACLs)
	for i := range a.Results {
		a.Results[i].ErrorCode, a.Results[i].ErrorMessage = code, text
	}
	return a
}

func deleteACLs(r *kmsg.DeleteACLsRequest) kmsg.Response {
	a := kmsg.NewPtrDeleteACLsResponse()
	a.Results = make([]kmsg.DeleteACLsResponseResult, len(r.Filters))
	code, text := refuse(securityDisabled, noACLs)
	for i := range a.Results {
		a.Results[i].ErrorCode, a.Results[i].ErrorMessage = code, text
	}
	return a
}

// describeQuotas says that no client has a quota.
func (c *conn) describeQuotas() kmsg.Response {
	a := kmsg.NewPtrDescribeClientQuotasResponse()
	if !c.allowed(samsa.OpOperate, "", "") {
		a.ErrorCode = clusterDenied
	}
	return a
}

// alterQuotas refuses to set quotas. To remove them changes nothing.
func (c *conn) alterQuotas(r *kmsg.AlterClientQuotasRequest) kmsg.Response {
	a := kmsg.NewPtrAlterClientQuotasResponse()
	a.Entries = make([]kmsg.AlterClientQuotasResponseEntry, len(r.Entries))
	allowed := c.allowed(samsa.OpOperate, "", "")
	code, text := refuse(invalidRequest, noQuotas)
	for i, q := range r.Entries {
		x := &a.Entries[i]
		x.Entity = make([]kmsg.AlterClientQuotasResponseEntryEntity, len(q.Entity))
		for k, e := range q.Entity {
			x.Entity[k].Type, x.Entity[k].Name = e.Type, e.Name
		}
		switch {
		case !allowed:
			x.ErrorCode = clusterDenied
		case slices.ContainsFunc(q.Ops, func(o kmsg.AlterClientQuotasRequestEntryOp) bool { return !o.Remove }):
			x.ErrorCode, x.ErrorMessage = code, text
		}
	}
	return a
}

// describePasswords shows the SCRAM credentials of users. Without Config.Secrets there are none. With it, only the
// program knows the users, and a client learns nothing of them.
func (c *conn) describePasswords(r *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	a := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	switch {
	case !c.allowed(samsa.OpOperate, "", ""):
		a.ErrorCode = clusterDenied
		return a
	case c.l.cfg.Secrets != nil:
		a.ErrorCode, a.ErrorMessage = refuse(invalidRequest, ownPasswords)
		return a
	}
	a.Results = make([]kmsg.DescribeUserSCRAMCredentialsResponseResult, len(r.Users))
	code, text := refuse(resourceNotFound, "the user has no SCRAM credentials")
	for i, q := range r.Users {
		a.Results[i].User, a.Results[i].ErrorCode, a.Results[i].ErrorMessage = q.Name, code, text
	}
	return a
}

// alterPasswords refuses to change passwords.
func (c *conn) alterPasswords(r *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	a := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	var users []string
	for _, q := range r.Deletions {
		users = append(users, q.Name)
	}
	for _, q := range r.Upsertions {
		users = append(users, q.Name)
	}
	code, text := clusterDenied, (*string)(nil)
	if c.allowed(samsa.OpOperate, "", "") {
		code, text = refuse(invalidRequest, ownPasswords)
	}
	users = distinct(users, itself)
	a.Results = make([]kmsg.AlterUserSCRAMCredentialsResponseResult, len(users))
	for i, name := range users {
		a.Results[i].User, a.Results[i].ErrorCode, a.Results[i].ErrorMessage = name, code, text
	}
	return a
}
