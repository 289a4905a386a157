package doctor

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/observe/alarm"
)

// caNotice is how long before the expiry of a CA the warning begins. It is longer than for other certificates, because
// a new CA must reach every client.
const caNotice = 90 * 24 * time.Hour

const (
	clientsCannotConnect = "After that time, clients that use https:// or tcps:// cannot connect to the node."
	adviceRenew          = "Replace the files tls.cert_file and tls.key_file; the node loads them within a minute."
	adviceReplaceCA      = "Create a new CA. Give the clients a file with both CAs, and then give the nodes " +
		"a certificate from the new one. If no client depends on this CA, remove it from tls.cert_file instead."
)

// certificateExpiresSoon judges a certificate as the built-in alarm does.
func certificateExpiresSoon(begins, expires *time.Time, now time.Time) bool {
	return expires != nil && alarm.CertificateExpiresSoon(*cmp.Or(begins, new(time.Time)), *expires, now)
}

// caExpiresSoon reports whether a CA is in its last caNotice. As in the alarm, it must also be in its last quarter.
func caExpiresSoon(ca *adminapi.IssuingCA, now time.Time) bool {
	return ca != nil && ca.Expires.Sub(now) < min(caNotice, ca.Expires.Sub(ca.Begins)/4)
}

func utc(t time.Time) string { return t.UTC().Format(time.DateTime) }

// judgeClientExpiry reports that the certificate for clients, or a CA in its chain, expires soon.
func judgeClientExpiry(node string, s *adminapi.State) []Finding {
	if ca := s.ClientCertificateCA; caExpiresSoon(ca, s.Now) {
		what := fmt.Sprintf("the node's TLS certificate for clients expires with its CA %q at %s UTC",
			ca.Subject, utc(ca.Expires))
		return []Finding{{Warning, node, what, clientsCannotConnect, adviceReplaceCA}}
	}
	if end := s.ClientCertificateExpires; certificateExpiresSoon(s.ClientCertificateBegins, end, s.Now) {
		what := fmt.Sprintf("the node's TLS certificate for clients expires at %s UTC", utc(*end))
		return []Finding{{Warning, node, what, clientsCannotConnect, adviceRenew}}
	}
	return nil
}

// judgePeerCA reports that a CA in the chain of the certificate for other nodes expires soon.
func judgePeerCA(node string, s *adminapi.State) []Finding {
	if s.Peers == nil || !caExpiresSoon(s.Peers.CA, s.Now) {
		return nil
	}
	ca := s.Peers.CA
	what := fmt.Sprintf("the node's TLS certificate for other nodes expires with its CA %q at %s UTC",
		ca.Subject, utc(ca.Expires))
	return []Finding{{Warning, node, what,
		"After that time, other nodes reject its connections, unless all nodes also have the cluster secret.",
		"Create a new CA. Add it to peer.ca_file on all nodes, and then give each node a certificate from it."}}
}

// judgeHandshake returns a report if a node could not be asked because of the dates of a certificate in its chain.
func judgeHandshake(admin string, err error, now time.Time) (_ Report, ok bool) {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired {
		return Report{}, false
	}
	cert := invalid.Cert
	whose := "the node's TLS certificate for clients"
	do := adviceRenew
	if cert.IsCA {
		whose = fmt.Sprintf("the certificate of the node's CA %q", cert.Subject)
		do = adviceReplaceCA
	}
	what := fmt.Sprintf("%s expired at %s UTC", whose, utc(cert.NotAfter))
	if now.Before(cert.NotBefore) {
		what = fmt.Sprintf("%s is not valid before %s UTC", whose, utc(cert.NotBefore))
	}
	do = fmt.Sprintf("Check this machine's clock, which shows %s UTC. %s", utc(now), do)
	means := "Clients that use https:// or tcps:// cannot connect to the node."
	return Report{
		Subject: "the node at " + admin, Checked: []string{"the dates of its TLS certificates"},
		Findings:  []Finding{{Error, admin, what, means, do}},
		Unchecked: []string{"everything else, because the node's certificate cannot be verified"},
	}, true
}

// judgeNames reports the nodes' addresses that their certificates do not name. That is only a notice if all clients may
// come through a proxy: no other node is named either, and the address is not among the user's endpoints.
func judgeNames(nodes []*nodeStatus, endpoints []string) (warnings, notices []Finding) {
	for _, n := range nodes {
		byLevel := map[Level][]string{}
		for _, u := range n.state.UnnamedAddresses {
			level := Notice
			if u.OthersNamed || usesTLSAt(endpoints, u.Address) {
				level = Warning
			}
			byLevel[level] = append(byLevel[level], u.Address)
		}
		finding := func(level Level) Finding {
			return Finding{level, fmt.Sprintf("node %d", n.state.Node),
				fmt.Sprintf("the node's TLS certificate for clients is for %s, not for its address %s",
					cmp.Or(strings.Join(n.state.UnnamedAddresses[0].Names, ", "), "no name"),
					strings.Join(byLevel[level], " and ")),
				"Clients cannot use TLS at that address. They must use one of the certificate's names.",
				"Add the host with cmq cert server HOST, and give the nodes the new files. " +
					"Or set http.advertise and tcp.advertise to a name that the certificate has."}
		}
		if byLevel[Warning] != nil {
			warnings = append(warnings, finding(Warning))
		}
		if byLevel[Notice] != nil {
			notices = append(notices, finding(Notice))
		}
	}
	return warnings, notices
}

// usesTLSAt reports whether one of the endpoints is a TLS endpoint at a host and port.
func usesTLSAt(endpoints []string, address string) bool {
	return slices.ContainsFunc(endpoints, func(endpoint string) bool {
		u, err := url.Parse(strings.TrimSpace(endpoint))
		return err == nil && (u.Scheme == "https" || u.Scheme == "tcps") && strings.EqualFold(u.Host, address)
	})
}
