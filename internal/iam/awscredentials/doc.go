// Package awscredentials finds credentials where AWS's tools look for them, and renews temporary credentials before they expire. The first
// of these sources that is configured is used:
//
//  1. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, unless the caller has chosen a profile.
//  2. AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE, with the same exception.
//  3. The profile in the shared config and credentials files: a role, an access key, a login or credential_process.
//  4. The role of the container.
//  5. The role of the EC2 instance.
//
// AWS's Go module does the same, but its package config needs about 12 s of processor time to compile, and adds 3.6 MB to a program.
package awscredentials
