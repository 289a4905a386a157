package awsconfig

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
)

// stsClient refuses a response without complete credentials, because AWS's providers do not check for nil.
type stsClient struct{ client *sts.Client }

// AssumeRole implements stscreds.AssumeRoleAPIClient.
func (c stsClient) AssumeRole(ctx context.Context, in *sts.AssumeRoleInput, options ...func(*sts.Options),
) (*sts.AssumeRoleOutput, error) {
	out, err := c.client.AssumeRole(ctx, in, options...)
	if err != nil {
		return nil, err
	}
	return out, checkComplete(out.Credentials)
}

// AssumeRoleWithWebIdentity implements stscreds.AssumeRoleWithWebIdentityAPIClient.
func (c stsClient) AssumeRoleWithWebIdentity(ctx context.Context, in *sts.AssumeRoleWithWebIdentityInput,
	options ...func(*sts.Options),
) (*sts.AssumeRoleWithWebIdentityOutput, error) {
	out, err := c.client.AssumeRoleWithWebIdentity(ctx, in, options...)
	if err != nil {
		return nil, err
	}
	return out, checkComplete(out.Credentials)
}

func checkComplete(c *types.Credentials) error {
	if c == nil || c.AccessKeyId == nil || c.SecretAccessKey == nil || c.SessionToken == nil || c.Expiration == nil {
		return errors.New("the response has no complete credentials; set AWS_ENDPOINT_URL_STS to an endpoint of STS")
	}
	return nil
}
