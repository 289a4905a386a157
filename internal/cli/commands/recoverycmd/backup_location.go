package recoverycmd

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/awsconfig"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/ops/backup"
)

// backupLocationFlags adds the flags that openBackupLocation reads.
func backupLocationFlags(cmd *cobra.Command) {
	app.KeyFlags(cmd, "", "an encrypted backup")
	cmd.Flags().String("s3-endpoint", "",
		"URL of an S3-compatible service, such as https://s3.example.com, or https://{bucket}.s3.example.com "+
			"to put the bucket in the host name (or AWS_ENDPOINT_URL_S3)")
}

// openBackupLocation returns the destination that the argument PLACE names, which encrypts if the command has a key.
func openBackupLocation(a *app.App, cmd *cobra.Command, text string) (backup.Destination, error) {
	place, err := directoryOrBucket(a, cmd, text)
	if err != nil {
		return nil, err
	}
	file, command := cmd.Flags().Lookup("key-file"), cmd.Flags().Lookup("key-command")
	source := secret.Source{File: file.Value.String(), Command: command.Value.String()}
	if !source.Given() {
		if file.Changed || command.Changed { // probably an unset variable of a script
			return nil, exit.Usagef("--key-file or --key-command is empty; name the key, or omit the flag for a backup that is not encrypted")
		}
		return place, nil
	}
	if _, inDirectory := place.(backup.Dir); inDirectory && source.File != "" && secret.Within(source.File, text) {
		return nil, exit.Usagef("the key file %s is inside the backup %s, so every copy of the backup would contain its key; move it elsewhere", source.File, text)
	}
	keys, err := source.Read(cmd.Context())
	if err != nil {
		return nil, err
	}
	return backup.Encrypted(place, keys), nil
}

func directoryOrBucket(a *app.App, cmd *cobra.Command, text string) (backup.Destination, error) {
	endpoint, err := cmd.Flags().GetString("s3-endpoint")
	if err != nil {
		return nil, err
	}
	rest, bucket := strings.CutPrefix(text, "s3://")
	if !bucket && strings.Contains(text, "://") {
		return nil, exit.Usagef("%q is not a valid backup location: use a directory, or s3://BUCKET/PREFIX", text)
	}
	if text == "" { // probably an unset variable of a job
		return nil, exit.Usagef("the backup location is empty: name a directory, or s3://BUCKET/PREFIX")
	}
	if !bucket {
		return backup.Dir(text), nil
	}
	s := &backup.S3{Endpoint: endpoint}
	s.Bucket, s.Prefix, _ = strings.Cut(rest, "/")
	s.Prefix = strings.Trim(s.Prefix, "/")
	if s.Bucket == "" || strings.Trim(s.Bucket, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") != "" {
		return nil, exit.Usagef("%q has no valid bucket name: use s3://BUCKET/PREFIX", text)
	}
	if err := configureBucket(cmd.Context(), a, s); err != nil {
		return nil, err
	}
	return s, nil
}

// configureBucket completes s from AWS's variables and profiles, and checks that the credentials can be fetched.
func configureBucket(ctx context.Context, a *app.App, s *backup.S3) error {
	resolver, err := awsconfig.NewResolver(ctx, awsconfig.Config{
		Env: a.Env, Environ: a.Environ, Stderr: a.Stderr,
	})
	if err != nil {
		return exit.Usagef("no credentials for %s: %v", s, err)
	}
	s.Transport = httpclient.Transport(httpclient.Options{Proxy: true, TLS: resolver.TLS(), IdleConnections: 4})
	s.Region, s.IsRetryableCode = cmp.Or(resolver.Region(), "us-east-1"), awsconfig.IsRetryableCode
	s.Attempts, err = resolver.MaxAttempts()
	if err != nil {
		return exit.UsageError{Text: err.Error()}
	}
	// An endpoint that AWS's settings give only for S3 must not get the token of a role.
	sts := stsEndpoint(cmp.Or(s.Endpoint, a.Env("AWS_ENDPOINT_URL")), s.Region)
	if s.Endpoint == "" {
		s.Endpoint, err = resolver.S3Endpoint()
	}
	if err != nil {
		return exit.Usagef("the endpoint of %s is unknown: %v; correct the profile, or give --s3-endpoint", s, err)
	}
	s.Credentials, err = resolver.Provider(sts, s.Region)
	if err == nil {
		_, err = s.Credentials(ctx)
	}
	if err != nil {
		return exit.Usagef("no credentials for %s: %v", s, err)
	}
	return nil
}

// stsEndpoint returns where roles are assumed. Services other than Amazon's are expected to serve STS beside S3.
func stsEndpoint(s3Endpoint, region string) string {
	switch {
	case strings.Contains(s3Endpoint, ".amazonaws.com.cn"):
		return "https://sts." + region + ".amazonaws.com.cn"
	case s3Endpoint == "" || strings.Contains(s3Endpoint, ".amazonaws.com"):
		return "https://sts." + region + ".amazonaws.com"
	}
	return strings.NewReplacer("{bucket}.", "", "{bucket}", "").Replace(s3Endpoint)
}
