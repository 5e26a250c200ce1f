package s3

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Config says where an archive is, and how to authenticate. Only Bucket is required.
type Config struct {
	Bucket string

	// Prefix is the archive's directory in the bucket, such as "backups/orders". Each cluster needs
	// a different one.
	Prefix string

	// Endpoint is the server, as "host", "host:port" or a URL without a path. Connections use TLS
	// unless it starts with "http://". The default is $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, or else
	// Amazon S3.
	Endpoint string

	// Region is the bucket's region. The default is $AWS_REGION, $AWS_DEFAULT_REGION, or else the
	// region that the server reports.
	Region string

	// AccessKey, SecretKey and the optional SessionToken are static credentials. Without them or
	// UseRole, the store uses $AWS_ACCESS_KEY_ID, $AWS_SECRET_ACCESS_KEY and $AWS_SESSION_TOKEN, or
	// else the profile $AWS_PROFILE of the AWS command's files. It reads them again after the server has
	// refused a request.
	AccessKey, SecretKey, SessionToken string

	// UseRole takes temporary credentials from the IAM role of the EKS pod, ECS task or EC2 instance,
	// and renews them. The store contacts a metadata service only if this is set.
	UseRole bool

	// TLS configures the connections, for example with a private root certificate. If it is nil, the
	// system's roots are trusted.
	TLS *tls.Config
}

// ParseURL converts a URL to a Config. The prefix and all parameters are optional:
//
//	s3://bucket/prefix?endpoint=host:9000&region=eu-west-1&credentials=role
//
// The last parameter sets [Config.UseRole]. A URL cannot hold keys, because it appears in process
// lists and logs.
func ParseURL(rawURL string) (Config, error) {
	// The errors quote neither the URL nor its values, in case they contain a secret.
	u, err := url.Parse(rawURL)
	if err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "" {
		return Config{}, errors.New("s3: invalid URL: write s3://bucket/prefix")
	}
	if u.User != nil {
		return Config{}, errors.New("s3: a URL cannot hold credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if u.Port() != "" {
		return Config{}, errors.New("s3: a URL starts with the bucket, not the server: write s3://bucket/prefix?endpoint=host:port")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Config{}, fmt.Errorf("s3: invalid URL: %w", err)
	}
	cfg := Config{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	for key, values := range query {
		switch value := values[0]; {
		case len(values) > 1:
			return Config{}, fmt.Errorf("s3: the URL repeats the parameter %q", key)
		case key == "endpoint":
			cfg.Endpoint = value
		case key == "region":
			cfg.Region = value
		case key == "credentials" && value == "role":
			cfg.UseRole = true
		default:
			return Config{}, fmt.Errorf("s3: invalid URL parameter %q: use endpoint=HOST, region=NAME or credentials=role", key)
		}
	}
	return cfg, nil
}

const amazonHost = "s3.amazonaws.com"

// endpointURL returns the scheme and the host of the server.
func (c Config) endpointURL() (*url.URL, error) {
	endpoint := cmp.Or(c.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), amazonHost)
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(strings.TrimSuffix(endpoint, "/"))
	switch {
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || *u != url.URL{Scheme: u.Scheme, Host: u.Host}:
		return nil, errors.New("s3: invalid endpoint: write host, host:port or http://host:port, without a bucket or credentials")
	case u.Scheme == "http" && c.TLS != nil:
		return nil, fmt.Errorf("s3: Config.TLS is set, but the endpoint %s does not use TLS", u)
	}
	return u, nil
}

// keyPrefix returns the string that precedes the objects' names in their keys.
func (c Config) keyPrefix() (string, error) {
	prefix := strings.Trim(c.Prefix, "/")
	if prefix == "" {
		return "", nil
	}
	for part := range strings.SplitSeq(prefix, "/") {
		if part == "" || part == "." || part == ".." { // some servers and proxies normalize such paths
			return "", fmt.Errorf("s3: invalid prefix %q: remove empty, . and .. elements", c.Prefix)
		}
	}
	return prefix + "/", nil
}

func (c Config) credentials() (*credentials.Credentials, error) {
	static := c.AccessKey != "" || c.SecretKey != "" || c.SessionToken != ""
	switch {
	case static && c.UseRole:
		return nil, errors.New("s3: set either static credentials or UseRole")
	case static && (c.AccessKey == "" || c.SecretKey == ""):
		return nil, errors.New("s3: static credentials need both AccessKey and SecretKey")
	case static:
		return credentials.NewStaticV4(c.AccessKey, c.SecretKey, c.SessionToken), nil
	case c.UseRole:
		return credentials.NewIAM(""), nil
	}
	// minio's chain of providers would hide their errors, and fall back to anonymous requests.
	creds := credentials.NewFileAWSCredentials("", "")
	if os.Getenv("AWS_ACCESS_KEY_ID") != "" || os.Getenv("AWS_SECRET_ACCESS_KEY") != "" {
		creds = credentials.NewEnvAWS()
	}
	const remedy = "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or choose the IAM role with credentials=role or Config.UseRole"
	switch value, err := creds.GetWithContext(nil); {
	case err != nil:
		return nil, fmt.Errorf("s3: no credentials: %s (%s)", remedy, err.Error())
	case value.AccessKeyID == "" || value.SecretAccessKey == "":
		return nil, errors.New("s3: no credentials: " + remedy)
	}
	return creds, nil
}
