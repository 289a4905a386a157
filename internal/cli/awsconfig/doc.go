// Package awsconfig finds the region, the certificate authorities and the credentials for calls to AWS. AWS's module
// config reads the profiles, and its module credentials calls the services. The first configured source is used:
//
//  1. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, unless the caller has chosen a profile.
//  2. AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE, with the same exception.
//  3. The profile, in botocore's order: a role, a login, a key in the credentials file, credential_process, and a key
//     in the config file.
//  4. The role of the container.
//  5. The role of the EC2 instance.
//
// The package does not call config.LoadDefaultConfig. That function has another order within a profile, and sends tokens
// to AWS_ENDPOINT_URL, which usually names cmq. It also reads the environment of the process and not that of the
// command, so a test would use the developer's credentials or ask the metadata service.
package awsconfig
