package cmq

// RecordsRevocations is the level from which the metadata records which keys, users and accounts were disabled or deleted, and linked sites merge
// these records. From this level on, the leading site also takes back a deleted queue that the other site has gone on serving.
const RecordsRevocations = Level3
