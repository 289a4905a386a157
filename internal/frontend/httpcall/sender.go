package httpcall

import (
	"hash/crc32"
	"net"
	"strconv"

	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// addressGroups is the number of groups into which client addresses are hashed. It bounds the parts of the port's memory.
const addressGroups = 1024

// senderOf returns the name under which a request shares memory and gates until its signature is verified, which needs its whole body.
// That is the account for which the connection is counted, or else the group of the client's address. The account that a request claims
// cannot be used: any client could then use up the share of that account.
func (p *Port) senderOf(conn net.Conn) (name string, isAccount bool) {
	if conn == nil {
		return "", false
	}
	if account := p.conns.accountOf(conn); account != "" {
		return account, true
	}
	group := crc32.ChecksumIEEE(proxy.RemoteAddr(conn).Addr().AsSlice()) % addressGroups
	return "address group " + strconv.Itoa(int(group)), false
}

// sender is like Port.senderOf, but returns the caller's account as soon as it is known.
func (c *Call) sender() string {
	if c.Caller.Principal != nil {
		return c.Caller.Principal.Account()
	}
	name, _ := c.port.senderOf(c.Peer.Conn())
	return name
}
