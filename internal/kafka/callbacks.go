package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/kafka/sasl"
)

// guardCallbacks makes a panic in one of the application's functions deny the login or the request.
func (cfg *Config) guardCallbacks() {
	panics := &callback.Reporter{Logger: cfg.Logger}
	if authenticate := cfg.Authenticate; authenticate != nil {
		cfg.Authenticate = func(ctx context.Context, user, password string) (err error) {
			defer panics.Deny("kafka.Config.Authenticate", &err)
			return authenticate(ctx, user, password)
		}
	}
	if secrets := cfg.Secrets; secrets != nil {
		cfg.Secrets = func(user string) (_ sasl.Secret, err error) {
			defer panics.Deny("kafka.Config.Secrets", &err)
			return secrets(user)
		}
	}
	if verify := cfg.VerifyToken; verify != nil {
		cfg.VerifyToken = func(ctx context.Context, token string) (_ sasl.Identity, err error) {
			defer panics.Deny("kafka.Config.VerifyToken", &err)
			return verify(ctx, token)
		}
	}
	if authorize := cfg.Authorize; authorize != nil {
		cfg.Authorize = func(r samsa.Request) (err error) {
			defer panics.Deny("kafka.Config.Authorize", &err)
			return authorize(r)
		}
	}
}
