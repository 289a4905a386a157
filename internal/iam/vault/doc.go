// Package vault encrypts and decrypts the secrets that the cluster's metadata stores: access keys, push credentials, the addresses of
// alarm channels, the key that signs SNS envelopes and the secret of a pair of sites. The encryption keys are derived from the cluster
// secret; package encrypt has the cipher.
//
// Each node has one Vault. Components call MaybeEncrypt before a secret enters the log, and Key, Subscription or Decrypt to use a
// stored secret. Package node runs Vault.Run, which encrypts the remaining plaintext secrets and guards the rotation of the cluster secret.
package vault
