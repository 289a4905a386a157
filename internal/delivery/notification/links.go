package notification

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// An envelope has these links, which work without sign-in. As at AWS, the colons of an ARN are not escaped. ARNs and tokens have no
// other character that would need escaping.
//
//	SubscribeURL    BASE/?Action=ConfirmSubscription&TopicArn=ARN&Token=TOKEN
//	UnsubscribeURL  BASE/?Action=Unsubscribe&SubscriptionArn=ARN
//	SigningCertURL  BASE/SimpleNotificationService-FINGERPRINT.pem

// CertificatePathPrefix begins every result of CertificatePath.
const CertificatePathPrefix = "/SimpleNotificationService-"

// CertificatePath returns the URL path at which the certificate is served. Subscribers cache certificates by URL, so the path has a
// fingerprint of the certificate: 32 hexadecimal digits, as at AWS.
func CertificatePath(certificatePEM string) string {
	sum := sha256.Sum256([]byte(certificatePEM))
	return CertificatePathPrefix + hex.EncodeToString(sum[:16]) + ".pem"
}

func subscribeURL(base string, s *api.SNSSubscription) string {
	return base + "/?Action=ConfirmSubscription&TopicArn=" + s.TopicARN + "&Token=" + s.Confirmation.Token
}

func unsubscribeURL(base string, s *api.SNSSubscription) string {
	return base + "/?Action=Unsubscribe&SubscriptionArn=" + s.ARN()
}

// PublicUUID returns the UUID in the ARN of a subscription that has no secret UUID, or whose secret UUID the reader may not see. It works
// only in signed requests.
func PublicUUID(s *api.Subscription) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%d/%s", uint64(s.ID), s.Name))
	return api.FormatUUID(binary.BigEndian.Uint64(hash[:]), binary.BigEndian.Uint64(hash[8:]))
}
