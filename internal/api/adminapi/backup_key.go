package adminapi

import (
	"crypto/ecdh"
	"crypto/hpke"
	"encoding/hex"
)

// An admin address may lack TLS, so a backup asks the node to encrypt the responses of ReadReplica.
// It sends a public key, which the signature
// of the request covers. Each response is then one message of HPKE (RFC 9180) with X25519, HKDF-SHA256 and AES-256-GCM.

// RecipientParam is the parameter of ReadReplica with the public key, in hexadecimal.
const RecipientParam = "recipient"

// responseInfo is the info of HPKE.
const responseInfo = "cmq backup response"

// Recipient is the key pair of one backup run.
type Recipient struct{ key hpke.PrivateKey }

// NewRecipient generates a key pair.
func NewRecipient() (Recipient, error) {
	key, err := hpke.DHKEM(ecdh.X25519()).GenerateKey()
	return Recipient{key}, err
}

// PublicKey returns the value of RecipientParam.
func (r Recipient) PublicKey() string { return hex.EncodeToString(r.key.PublicKey().Bytes()) }

// Decrypt decrypts a response.
func (r Recipient) Decrypt(response []byte) ([]byte, error) {
	return hpke.Open(r.key, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(responseInfo), response)
}

// EncryptFor encrypts a response for the value of RecipientParam.
func EncryptFor(publicKey string, response []byte) ([]byte, error) {
	raw, err := hex.DecodeString(publicKey)
	if err != nil {
		return nil, err
	}
	key, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(raw)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(responseInfo), response)
}
