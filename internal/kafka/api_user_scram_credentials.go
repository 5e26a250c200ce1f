package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeUserScramCredentials, version 0. AlterUserScramCredentials, version 0.
//
// The host program owns the credentials, so altering them fails with INVALID_REQUEST. So does
// describing them if Config.Secrets is set, which reveals nothing about the users; otherwise there
// are none. Both requests require OpOperate.

const msgNoCredentialStore = "the program that runs the listener keeps the passwords: see Config.Secrets"

func (c *conn) handleDescribeUserSCRAMCredentials(_ context.Context, req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	switch resp.ErrorCode, resp.ErrorMessage = c.authorizeOnCluster(acl.Describe, samsa.OpOperate); {
	case resp.ErrorCode != 0:
		resp.Results = make([]kmsg.DescribeUserSCRAMCredentialsResponseResult, len(req.Users))
		for i := range resp.Results { // without the names, as in Kafka
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = c.deny(onCluster(acl.Describe))
		}
		return resp
	case c.listener.cfg.Secrets != nil:
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, msgNoCredentialStore)
		return resp
	}
	resp.Results = make([]kmsg.DescribeUserSCRAMCredentialsResponseResult, len(req.Users))
	code, text := errcode.WithMessage(errcode.ResourceNotFound, "the user has no SCRAM credentials")
	for i, user := range req.Users {
		resp.Results[i].User, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = user.Name, code, text
	}
	return resp
}

func (c *conn) handleAlterUserSCRAMCredentials(_ context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	var users []string
	for _, change := range req.Deletions {
		users = append(users, change.Name)
	}
	for _, change := range req.Upsertions {
		users = append(users, change.Name)
	}
	code, text := c.authorizeOnCluster(acl.Alter, samsa.OpOperate)
	if code == 0 {
		code, text = errcode.WithMessage(errcode.InvalidRequest, msgNoCredentialStore)
	}
	users = distinctBy(users, stringAsKey)
	resp.Results = make([]kmsg.AlterUserSCRAMCredentialsResponseResult, len(users))
	for i, name := range users {
		resp.Results[i].User, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = name, code, text
	}
	return resp
}
