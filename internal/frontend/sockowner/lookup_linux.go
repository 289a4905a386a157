package sockowner

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

var (
	errNotFound = errors.New("the client has closed its socket, or the socket is in another network namespace")
	errUnmapped = errors.New("the client's user is not mapped into the node's user namespace")
)

// scans is how often Lookup reads the socket tables before it gives up. The kernel can skip an entry if other sockets close during the scan.
const scans = 3

// Lookup returns the owner of the socket that has connected from client to server.
//
// It reads the socket tables in /proc. A netlink query would be faster, but service managers and sandboxes often forbid netlink.
func Lookup(client, server netip.AddrPort) (owner Owner, err error) {
	for range scans {
		owner, err = scanTables(client, server)
		if err != errNotFound {
			break
		}
	}
	if err == nil && mayBeUnmapped(owner.UID) {
		return Owner{}, errUnmapped
	}
	return owner, err
}

// scanTables looks for an IPv4 client in both tables, because an IPv6 socket can connect to an IPv4-mapped address.
func scanTables(client, server netip.AddrPort) (Owner, error) {
	clientIP, serverIP := client.Addr().Unmap(), server.Addr().Unmap()
	if clientIP.Is4() {
		owner, err := scanTable("/proc/self/net/tcp", endpoint(clientIP.AsSlice(), client.Port())+endpoint(serverIP.AsSlice(), server.Port()))
		if err != errNotFound {
			return owner, err
		}
	}
	client16, server16 := clientIP.As16(), serverIP.As16()
	owner, err := scanTable("/proc/self/net/tcp6", endpoint(client16[:], client.Port())+endpoint(server16[:], server.Port()))
	if clientIP.Is4() && errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
		return Owner{}, errNotFound
	}
	return owner, err
}

// endpoint formats an address as the socket tables do, with a leading space: 32-bit words in the machine's byte order, then the
// port.
func endpoint(ip []byte, port uint16) string {
	var text strings.Builder
	text.WriteString(" ")
	for word := range slices.Chunk(ip, 4) {
		text.WriteString(fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word)))
	}
	return text.String() + fmt.Sprintf(":%04X", port)
}

// scanTable finds the socket with these local and remote endpoints. A line of a table has the columns
//
//	slot local remote state queues timer retransmits uid timeout inode ...
func scanTable(path, endpoints string) (Owner, error) {
	const uidColumn, inodeColumn = 7, 9
	table, err := os.Open(path)
	if err != nil {
		return Owner{}, err
	}
	defer table.Close()
	wanted := []byte(endpoints + " ")
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		if !bytes.Contains(lines.Bytes(), wanted) {
			continue
		}
		columns := strings.Fields(lines.Text())
		// A socket that its process has closed stays in the table with inode 0, and may show uid 0. It must not count as a socket of root.
		if len(columns) <= inodeColumn || columns[inodeColumn] == "0" {
			continue
		}
		uid, err := strconv.Atoi(columns[uidColumn])
		return Owner{UID: uid, inode: columns[inodeColumn]}, err
	}
	if err := lines.Err(); err != nil {
		return Owner{}, err
	}
	return Owner{}, errNotFound
}

// mayBeUnmapped reports whether this process runs in a user namespace and uid is the overflow uid, which stands for all users outside of it.
func mayBeUnmapped(uid int) bool {
	overflow := "65534"
	if text, err := os.ReadFile("/proc/sys/kernel/overflowuid"); err == nil {
		overflow = strings.TrimSpace(string(text))
	}
	if strconv.Itoa(uid) != overflow {
		return false
	}
	mapping, err := os.ReadFile("/proc/self/uid_map") // missing if the kernel has no user namespaces
	return err == nil && !slices.Equal(strings.Fields(string(mapping)), []string{"0", "0", "4294967295"})
}

// processInGroup reports whether the process that holds the socket has the group. Only root may list the open files of another user's process.
// For other users, every process of the owner may be the holder, so all of these processes must have the group.
func (o Owner) processInGroup(gid int) bool {
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	found := false
	for _, dir := range processes {
		uid, groups := credentials(dir)
		if uid != strconv.Itoa(o.UID) || !o.mayBeHeldBy(dir) {
			continue
		}
		if !slices.Contains(groups, strconv.Itoa(gid)) {
			return false
		}
		found = true
	}
	return found
}

// credentials returns the effective user of a process, and its effective and supplementary groups. They are empty if the process has ended.
func credentials(processDir string) (uid string, groups []string) {
	status, _ := os.ReadFile(filepath.Join(processDir, "status"))
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		ids := strings.Fields(value) // of Uid and Gid: real, effective, saved, file system
		switch {
		case name == "Uid" && len(ids) > 1:
			uid = ids[1]
		case name == "Gid" && len(ids) > 1:
			groups = append(groups, ids[1])
		case name == "Groups":
			groups = append(groups, ids...)
		}
	}
	return uid, groups
}

// mayBeHeldBy reports whether the process has the socket open, or does not let this process find that out.
func (o Owner) mayBeHeldBy(processDir string) bool {
	files, err := os.ReadDir(filepath.Join(processDir, "fd"))
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	return slices.ContainsFunc(files, func(f fs.DirEntry) bool {
		target, err := os.Readlink(filepath.Join(processDir, "fd", f.Name()))
		return target == "socket:["+o.inode+"]" || errors.Is(err, fs.ErrPermission)
	})
}
