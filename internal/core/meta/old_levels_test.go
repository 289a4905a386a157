package meta

import "github.com/opencmq/cmq/internal/api"

// The first levels of further features, for the tests of old formats and rules.
const (
	featureHeaders      = api.ClusterLevel(api.Level2)
	featureGroups       = api.SharedLevel(api.Level3)
	featureTaggedFields = api.Level(api.Level4)
)
