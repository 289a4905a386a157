package backup

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/encrypt"
)

// In an encrypted backup, every object and manifest is encrypted and authenticated with AES-256-GCM and a random nonce, in the format of
// package encrypt. Its name is the additional data, so it cannot take the place of another. Only the locks are plaintext.
//
// The name of an object ends with a keyed hash of its content, in place of the checksum, which would let a reader test guesses of the
// content. So a manifest determines the content of its objects, and objects of different keys never have the same name.
//
// All objects of a generation have the key of its manifest, because a run reuses nothing that has another key. An old key is therefore
// unnecessary as soon as its last generation is deleted. A destination never mixes encrypted and plaintext generations: a reader with a
// key could not tell a plaintext generation from a forged one.

// The purposes for which keys are derived from the operator's secrets. They are part of the format.
const (
	contentPurpose = "backup"
	namePurpose    = "backup names"
)

// encryptedFormat is the format version of an envelope. Programs without encryption refuse it.
const encryptedFormat = 2

// envelope is the file of an encrypted manifest.
type envelope struct {
	Format    int    `json:"format"`
	Key       string `json:"key"` // the fingerprint
	Encrypted []byte `json:"encrypted"`
}

// Secrets derives keys from the operator's secrets. The first key encrypts, and all keys decrypt.
type Secrets interface {
	Keys(purpose string) [][]byte
	// CheckNewKey returns an error if the first key must not begin to encrypt data.
	CheckNewKey(ctx context.Context) error
	// CheckRepeatable is the part of CheckNewKey that also applies to a key which protects other data.
	CheckRepeatable(ctx context.Context) error
}

// Encrypted returns a destination that keeps encrypted backups in d.
func Encrypted(d Destination, secrets Secrets) Destination {
	return &encrypted{Destination: d, secrets: secrets, keys: secrets.Keys(contentPurpose), nameKey: secrets.Keys(namePurpose)[0]}
}

type encrypted struct {
	Destination
	secrets Secrets
	keys    [][]byte
	nameKey []byte
}

// KeyOf returns the fingerprint of the key with which a destination encrypts, or "" if it does not.
func KeyOf(d Destination) string {
	if e, ok := d.(*encrypted); ok {
		return encrypt.Fingerprint(e.keys[0])
	}
	return ""
}

// nameSuffix returns the end of the name of an object with the given content and checksum.
func nameSuffix(d Destination, data []byte, sum uint32) string {
	e, ok := d.(*encrypted)
	if !ok {
		return fmt.Sprintf("%08x", sum)
	}
	mac := hmac.New(sha256.New, e.nameKey)
	mac.Write(data)
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

func isManifest(name string) bool { return path.Ext(name) == ".json" }

// Put implements Destination.
func (e *encrypted) Put(ctx context.Context, name string, data []byte) (err error) {
	data = []byte(encrypt.Encrypt(e.keys[0], string(data), name))
	if isManifest(name) {
		data, err = json.Marshal(envelope{Format: encryptedFormat, Key: KeyOf(e), Encrypted: data})
	}
	if err != nil {
		return err
	}
	return e.Destination.Put(ctx, name, data)
}

// Get implements Destination. It fails with a *KeyError if a manifest needs another key, and with a *DamageError if the data was changed.
func (e *encrypted) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := e.Destination.Get(ctx, name)
	if err == nil && isManifest(name) {
		data, err = e.openEnvelope(name, data)
	}
	if err != nil {
		return nil, err
	}
	if text := string(data); encrypt.IsEncrypted(text) {
		if plaintext, err := encrypt.Decrypt(e.keys, text, name); err == nil {
			return []byte(plaintext), nil
		}
	}
	return nil, &DamageError{name, "it fails authentication, so it was changed after it was written"}
}

// openEnvelope returns the ciphertext in the file of a manifest, if one of the keys can decrypt it.
func (e *encrypted) openEnvelope(name string, data []byte) ([]byte, error) {
	var v envelope
	if err := json.Unmarshal(data, &v); err != nil {
		return nil, &DamageError{name, err.Error()}
	}
	var given []string
	for _, key := range e.keys {
		given = append(given, encrypt.Fingerprint(key))
	}
	switch text := string(v.Encrypted); {
	case v.Format > encryptedFormat:
		return nil, errNewerFormat(e, name, v.Format)
	case v.Format == format && v.Key == "":
		return nil, &KeyError{Place: e.String(), Manifest: name, Given: given}
	case v.Format != encryptedFormat || !encrypt.IsEncrypted(text) || encrypt.KeyOf(text) != v.Key: // a changed fingerprint is not a missing key
		return nil, &DamageError{name, "its format version or the fingerprint of its key was changed"}
	case !slices.Contains(given, v.Key):
		return nil, &KeyError{Place: e.String(), Manifest: name, Needed: v.Key, Given: given}
	}
	return v.Encrypted, nil
}

// KeyError means that the given keys do not fit a manifest. It is not damage, so no run deletes or replaces anything because of it.
type KeyError struct {
	Place, Manifest string
	Needed          string   // the fingerprint of the manifest's key; empty if it is not encrypted
	Given           []string // the fingerprints of the given keys
}

func (e *KeyError) Error() string {
	file := e.Manifest + " in " + e.Place
	switch {
	case e.Needed == "":
		return file + " is not encrypted, but a key was given: to read this backup, omit the key; to create encrypted backups, choose an empty directory or prefix"
	case len(e.Given) == 0:
		return fmt.Sprintf("%s is encrypted with the key %s: give that key with --key-file or --key-command", file, e.Needed)
	}
	return fmt.Sprintf("%s is encrypted with the key %s, which is not among the given keys (%s): add that key as another line", file, e.Needed, strings.Join(e.Given, ", "))
}

// ErrPlaintext means that the backup of an encrypted cluster would not be encrypted.
var ErrPlaintext = errors.New("the cluster encrypts its files, but this backup would not be encrypted: give a key for the backup with --key-file or " +
	"--key-command, or allow an unencrypted backup with --plaintext")

// admittedCluster returns the cluster's description, or ErrPlaintext.
func (c *backupRun) admittedCluster(ctx context.Context) (*Cluster, error) {
	cluster, err := c.cluster(ctx)
	switch {
	case err != nil:
		return nil, err
	case cluster.Level < api.FloorLevel:
		return nil, fmt.Errorf("the cluster is at feature level %d, and this program backs up only clusters from level %d on; "+
			"use the cmq program that the nodes run. This program can restore that backup", cluster.Level, api.FloorLevel)
	case cluster.Encrypted && KeyOf(c.to) == "" && !c.opt.Plaintext:
		return nil, ErrPlaintext
	}
	return cluster, nil
}
