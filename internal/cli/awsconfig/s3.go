package awsconfig

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
)

// S3Endpoint returns the configured endpoint of S3, in the order of AWS's tools, or "" for Amazon's. It fails if the
// answer depends on a profile that cannot be read, because data for a private store might then go to Amazon.
func (r *Resolver) S3Endpoint() (string, error) {
	ignore := aws.ToBool(r.profile.IgnoreConfiguredEndpoints)
	if value := r.Env("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"); value != "" {
		ignore = strings.EqualFold(value, "true")
	}
	if ignore { // this variable still counts, so that a backup job never moves from its store to Amazon
		return r.Env("AWS_ENDPOINT_URL"), nil
	}
	if address := cmp.Or(r.Env("AWS_ENDPOINT_URL_S3"), r.Env("AWS_ENDPOINT_URL")); address != "" {
		return address, nil
	}
	services := r.profile.Services.ServiceValues
	if name := r.profile.ServicesSectionName; name != "" && services == nil { // AWS's parser for Go ignores this
		return "", fmt.Errorf("the profile %q has services = %s, but the config file has no section [services %[2]s]",
			r.profile.Profile, name)
	}
	address := cmp.Or(services["s3"]["endpoint_url"], r.profile.BaseEndpoint)
	// A service often may not read its home directory.
	named := r.Env("AWS_PROFILE")+r.Env("AWS_DEFAULT_PROFILE")+r.Env("AWS_CONFIG_FILE") != ""
	withoutHome := !named && errors.As(r.profileErr, new(*fs.PathError))
	if address != "" || withoutHome {
		return address, nil
	}
	return "", r.profileErr
}

// MaxAttempts returns the configured number of attempts for a request, or 0.
func (r *Resolver) MaxAttempts() (int, error) {
	text := r.Env("AWS_MAX_ATTEMPTS")
	if text == "" {
		return r.profile.RetryMaxAttempts, nil
	}
	attempts, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("AWS_MAX_ATTEMPTS is %q; it must be a whole number", text)
	}
	return attempts, nil
}

// IsRetryableCode reports whether AWS's tools repeat a request after an error with this code, whatever the HTTP status.
func IsRetryableCode(code string) bool {
	_, temporary := retry.DefaultRetryableErrorCodes[code]
	_, throttled := retry.DefaultThrottleErrorCodes[code]
	return temporary || throttled
}
