package datadir

import "github.com/opencmq/cmq/internal/api"

// featureStorageEncryption is the level of the first release that reads encrypted files. A restore writes the identity
// at the level of its backup, which may be lower.
const featureStorageEncryption = api.Level(api.Level4)
