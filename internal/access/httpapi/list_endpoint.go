package httpapi

import "context"

func (c *call) listEndpoint(context.Context) error {
	http, tcp := c.backend().Endpoints()
	c.envelope(nil)
	c.texts("http", http)
	c.texts("tcp", tcp)
	return nil
}
