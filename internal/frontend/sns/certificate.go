package sns

import (
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// serveCertificate answers a request for the SigningCertURL of an envelope.
func serveCertificate(c *awscall.Call) error {
	ctx, cancel := c.Context()
	defer cancel()
	certificates, err := c.Backend().SigningCertificates(ctx)
	if err != nil {
		return err
	}
	for _, certificate := range certificates {
		if notification.CertificatePath(certificate) == c.Request().Path {
			return c.SendFile("application/x-pem-file", []byte(certificate))
		}
	}
	return notFound.With("This cluster has no signing certificate with that name.")
}
