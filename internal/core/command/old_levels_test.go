package command

import "github.com/opencmq/cmq/internal/api"

// The first levels of further features, for the tests of old formats and rules.
const (
	featureJoinedRequests      = api.SetLevel(api.Level2)
	featureRelocation          = api.SetLevel(api.Level2)
	featureSites               = api.SetLevel(api.Level2)
	featureGroups              = api.SetLevel(api.Level3)
	featureSNS                 = api.SetLevel(api.Level3)
	featureSQS                 = api.SetLevel(api.Level3)
	featureDiscardCounts       = api.SetLevel(api.Level4)
	featureGroupedDelays       = api.SetLevel(api.Level4)
	featureMessageChanges      = api.SetLevel(api.Level4)
	featureSubstitutions       = api.SetLevel(api.Level4)
	featureTaggedFields        = api.SetLevel(api.Level4)
	featureWallOffset          = api.SetLevel(api.Level4)
	featureFailedMessages      = api.SetLevel(api.Level5)
	featureJobRedaction        = api.SetLevel(api.Level5)
	featureKeptDeadLetters     = api.SetLevel(api.Level6)
	featureRewindInFlight      = api.SetLevel(api.Level6)
	featureReplay              = api.SetLevel(api.Level8)
	featureHistoryBegins       = api.SetLevel(api.Level9)
	featurePagedLaneEnds       = api.SetLevel(api.Level9)
	featurePagedRanges         = api.SetLevel(api.Level9)
	featureReplayByGroup       = api.SetLevel(api.Level9)
	featureSharedBodiesInSeeds = api.SetLevel(api.Level9)
)
