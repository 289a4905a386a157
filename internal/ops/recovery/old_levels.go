package recovery

import "github.com/opencmq/cmq/internal/api"

// featureSkippedTransfers is the level from which a recovered set can make the others skip its transfer numbers. A
// recovery works on stopped data, which no leader has raised to the floor yet.
const featureSkippedTransfers = api.SharedLevel(api.Level5)
