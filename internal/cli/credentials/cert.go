package credentials

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

const day = 24 * time.Hour

// MaxDays is the longest lifetime; a time.Duration holds less than three centuries. No certificate outlasts its CA.
const MaxDays = 36500

// Generator holds the options of cmq cert, and creates the certificates.
type Generator struct {
	Out     io.Writer // gets the paths of the files that are written
	Dir     string
	Cluster string
	Days    int
}

// Path returns the path of a file in the directory.
func (c *Generator) Path(name string) string { return filepath.Join(c.Dir, name) }

func (c *Generator) validity() (time.Duration, error) {
	if c.Days < 1 || c.Days > MaxDays {
		return 0, exit.Usagef("--days must be between 1 and %d", MaxDays)
	}
	return time.Duration(c.Days) * day, nil
}

// Authority creates ca.pem and ca-key.pem. It never replaces an existing authority.
func (c *Generator) Authority() error {
	validity, err := c.validity()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}
	return localfile.WithLock(c.Path("ca.pem"), func() error {
		if c.AuthorityIsHalfInstalled() {
			if err := localfile.Commit(c.Path("ca.pem")); err != nil {
				return err
			}
			return c.printPaths("ca")
		}
		for _, name := range []string{"ca.pem", "ca-key.pem"} {
			if _, err := os.Stat(c.Path(name)); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s already exists and was not overwritten, because nodes may have certificates from that certificate authority", c.Path(name))
			}
		}
		_, cert, key, err := peerauth.NewAuthority(validity)
		if err != nil {
			return err
		}
		return c.install("ca", cert, key)
	})
}

// AuthorityIsHalfInstalled reports whether an earlier run was killed after it had installed the key and before it installed the certificate.
func (c *Generator) AuthorityIsHalfInstalled() bool {
	_, err := tls.LoadX509KeyPair(localfile.StagedPath(c.Path("ca.pem")), c.Path("ca-key.pem"))
	return err == nil && !localfile.Exists(c.Path("ca.pem"))
}

// Node issues the certificate with which a node authenticates to other nodes.
func (c *Generator) Node(id string) error {
	validity, err := c.validity()
	if err != nil {
		return err
	}
	number, err := strconv.ParseUint(id, 10, 64)
	if err != nil || number == 0 {
		return exit.Usagef("%q is not a valid node id; give the positive number that the node has as node.id", id)
	}
	a, err := c.loadAuthority()
	if err != nil {
		return err
	}
	cert, key, err := a.Issue(peerauth.Name{Cluster: c.Cluster, Node: number}, validity)
	if err != nil {
		return err
	}
	return c.write("node-"+strconv.FormatUint(number, 10), cert, key)
}

// dnsLabel matches one label of a host name. Public host names have no underscores, but container names may.
var dnsLabel = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$`)

// ParseHosts validates the host names and IP addresses for a certificate. Each argument may be a comma-separated list. A
// certificate with a malformed name would match no client, and the mistake would be noticed only much later.
func ParseHosts(names []string) (hosts []string, err error) {
	for _, host := range strings.FieldsFunc(strings.Join(names, ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		if ip := net.ParseIP(host); ip != nil {
			hosts = append(hosts, ip.String())
			continue
		}
		name := strings.TrimSuffix(strings.ToLower(host), ".")
		labels := strings.Split(strings.TrimPrefix(name, "*."), ".")
		_, number := strconv.ParseUint(labels[len(labels)-1], 10, 64)
		switch {
		case strings.ContainsAny(host, ":/[]"):
			return nil, exit.Usagef("%q is not a host name or IP address; give it without scheme, port and brackets", host)
		case strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }):
			return nil, exit.Usagef("%q: host names in certificates must be ASCII; give the Punycode form, which begins with xn--", host)
		case number == nil:
			return nil, exit.Usagef("%q is not a valid IP address, and a host name cannot end in a number", host)
		case len(name) > 253, slices.ContainsFunc(labels, func(l string) bool { return !dnsLabel.MatchString(l) }):
			return nil, exit.Usagef("%q is not a valid host name: use letters, digits and hyphens, separated by dots; a leading *. matches all "+
				"names of a domain",
				host)
		}
		hosts = append(hosts, name)
	}
	if len(hosts) == 0 {
		return nil, exit.Usagef("%q contains no host name", strings.Join(names, " "))
	}
	return hosts, nil
}

// Client issues the certificate of a client.
func (c *Generator) Client(name string) error {
	validity, err := c.validity()
	if err != nil {
		return err
	}
	if !clientName.MatchString(name) {
		return exit.Usagef("%q is not a valid client name: it is used in file names, so it can have up to 64 letters, digits, dots, hyphens and underscores",
			name)
	}
	a, err := c.loadAuthority()
	if err != nil {
		return err
	}
	cert, key, err := a.IssueClient(name, validity)
	if err != nil {
		return err
	}
	return c.write("client-"+name, cert, key)
}

var clientName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// loadAuthority reads the certificate authority from the directory. It rejects an expired authority.
func (c *Generator) loadAuthority() (*peerauth.Authority, error) {
	cert, err := bom.ReadFile(c.Path("ca.pem"))
	if errors.Is(err, fs.ErrNotExist) && localfile.Exists(c.Path("ca-key.pem")) && !c.AuthorityIsHalfInstalled() {
		return nil, fmt.Errorf("%w; bring ca-key.pem back to the directory with ca.pem and the other certificates, "+
			"and give that directory as --dir", err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; create a certificate authority first, with: cmq cert ca", err)
	}
	if err != nil {
		return nil, err
	}
	key, err := bom.ReadFile(c.Path("ca-key.pem"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; bring the CA's key back to that directory, repeat the command, and then move the "+
			"key away again. A renewal in another directory would not keep the names of server.pem", err)
	}
	if err != nil {
		return nil, err
	}
	a, err := peerauth.ReadAuthority(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Path("ca.pem"), err)
	}
	if end := a.Expires(); end.Before(time.Now()) {
		return nil, fmt.Errorf("%s expired at %s, so certificates that it signs would be invalid; create a new certificate authority in another directory",
			c.Path("ca.pem"),
			end.UTC().Format(time.DateTime))
	}
	return a, nil
}

// write replaces a certificate and its key. The lock prevents two concurrent runs from leaving the key of one run beside the
// certificate of the other.
func (c *Generator) write(name string, cert, key []byte) error {
	return localfile.WithLock(c.Path(name+".pem"), func() error { return c.install(name, cert, key) })
}

// install writes a certificate and its key. The caller must hold the certificate's lock. The key is installed first, so that a
// certificate never exists without its key.
func (c *Generator) install(name string, cert, key []byte) error {
	if err := localfile.Install(localfile.File{Path: c.Path(name + "-key.pem"), Data: key, Mode: 0o600},
		localfile.File{Path: c.Path(name + ".pem"), Data: cert, Mode: 0o644}); err != nil {
		return err
	}
	return c.printPaths(name)
}

func (c *Generator) printPaths(name string) error {
	_, err := fmt.Fprintf(c.Out, "%s\n%s\n", c.Path(name+".pem"), c.Path(name+"-key.pem"))
	return err
}

// PeerFiles returns the files with which a node authenticates to other nodes.
func PeerFiles(c *config.Config) peerauth.Files {
	return peerauth.Files{Cert: c.Peer.CertFile, Key: c.Peer.KeyFile, CA: c.Peer.CAFile}
}
