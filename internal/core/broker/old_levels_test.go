package broker

import "github.com/opencmq/cmq/internal/api"

// The first levels of further features, for the tests of old formats and rules.
const (
	featureFairRedelivery           = api.SetLevel(api.Level2)
	featureGroups                   = api.SetLevel(api.Level3)
	featureSNS                      = api.SetLevel(api.Level3)
	featureGroupedDelays            = api.SetLevel(api.Level4)
	featureMessageChanges           = api.SetLevel(api.Level4)
	featureRewindWindowBeyondCursor = api.SetLevel(api.Level4)
	featureSubstitutions            = api.SetLevel(api.Level4)
	featureFailedMessages           = api.SetLevel(api.Level5)
	featureWaitingDeadLetters       = api.SetLevel(api.Level5)
	featureKeptDeadLetters          = api.SetLevel(api.Level6)
	featureReplay                   = api.SetLevel(api.Level8)
	featureHistoryBegins            = api.SetLevel(api.Level9)
	featureReplayByGroup            = api.SetLevel(api.Level9)
)
