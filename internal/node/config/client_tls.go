package config

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// clientTLS refuses a node that would serve the network without TLS, or cut off its plain clients, without having been
// told to. id is zero if the node has no data.
func (v *validator) clientTLS(id *datadir.Identity) {
	c := v.c
	oldData := id.Member() && id.Level < api.Level(api.FeatureTLSByDefault)
	switch {
	case c.TLS.Required != nil:
	case c.TLS.CertFile == "":
		v.clientsOnLoopback(oldData)
	case oldData:
		v.report("tls.required", "is not set, and the data in %s is from a release in which this node also served "+
			"clients without TLS. To keep serving them, add this line: tls.required: false. "+
			"If all clients use TLS, add: tls.required: true (as a variable: CMQ_TLS_REQUIRED)", c.DataDir)
	}
}

func (v *validator) clientsOnLoopback(oldData bool) {
	settings := "tls.cert_file and tls.key_file"
	if oldData {
		settings = "tls.cert_file, tls.key_file and tls.required: true"
	}
	for _, l := range [][2]string{{"http.addr", v.c.HTTP.Addr}, {"tcp.addr", v.c.TCP.Addr}} {
		key, addr := l[0], l[1]
		if checkAddress(addr, true) != nil || proxy.IsLoopbackHost(addr) { // "off" is no address
			continue
		}
		v.report(key, "is %s, but the node has no certificate, so keys and messages would cross the network "+
			"unencrypted. Create one with: cmq cert ca && cmq cert server HOST, and set %s. "+
			"To serve clients without TLS, in a private network or behind a proxy that ends TLS, "+
			"add this line: tls.required: false (for a container: -e CMQ_TLS_REQUIRED=false)", addr, settings)
		return // the cure is the same for both listeners
	}
}
