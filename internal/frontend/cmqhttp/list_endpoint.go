package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) listEndpoint(context.Context) error {
	withSalts, err := c.boolean("idSalts")
	if err != nil {
		return err
	}
	http, tcp := c.backend().Endpoints()
	c.envelope(nil)
	c.texts("http", http)
	c.texts("tcp", tcp)
	if other := c.otherSite(); other.Number != 0 {
		c.texts("otherSiteHttp", other.HTTP)
		c.texts("otherSiteTcp", other.TCP)
	}
	if withSalts != nil && *withSalts { // the commands derive UUIDs from them, so that no response to a send need carry any
		c.key("idSalts")
		c.out = append(c.out, api.Payload(append(api.IDSalts{}, c.backend().IDSalts()...))...)
	}
	return nil
}

func (c *call) otherSite() (none api.Site) {
	if other := c.server.config.OtherSite; other != nil {
		return other()
	}
	return none
}
