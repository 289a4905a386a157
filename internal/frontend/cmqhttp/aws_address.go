package cmqhttp

import (
	"bytes"

	"github.com/opencmq/cmq/internal/frontend"
)

// maxRegionBytes is far above the length of any region of AWS.
const maxRegionBytes = 64

// awsNames returns the target's names for AWS clients if the request has arnRegion, which is an extension. It returns nil if there is
// no region that an ARN can hold. That is no error, because commands take the region from an environment that is meant for other tools.
func (c *call) awsNames(target frontend.Target, name string) (*frontend.AWSNames, error) {
	region, err := c.find("arnRegion")
	if err != nil || len(region) == 0 || len(region) > maxRegionBytes || bytes.ContainsAny(region, ":/ ") {
		return nil, err
	}
	return c.backend().AWSNames(target, c.host, string(region), name), nil
}
